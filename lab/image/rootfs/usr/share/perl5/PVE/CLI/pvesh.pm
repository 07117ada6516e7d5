# Stub for the pve-manager module that implements /usr/bin/pvesh. Unlike the original, it exposes the arguments on a command line.
package PVE::CLI::pvesh;

use strict;
use warnings;

sub run_cli_handler {
    exec('/usr/bin/pvesh', @ARGV) or die "no emulator: $!\n";
}

1;
