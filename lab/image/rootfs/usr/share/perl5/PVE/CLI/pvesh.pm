# Stands in for the module of pve-manager that /usr/bin/pvesh consists of. Here the arguments do come into a command line.
package PVE::CLI::pvesh;

use strict;
use warnings;

sub run_cli_handler {
    exec('/usr/bin/pvesh', @ARGV) or die "no emulator: $!\n";
}

1;
