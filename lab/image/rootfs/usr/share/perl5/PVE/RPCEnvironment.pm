# Stub for the pve-access-control module that holds the state of a request.
package PVE::RPCEnvironment;

use strict;
use warnings;

sub setup_default_cli_env { }

1;
