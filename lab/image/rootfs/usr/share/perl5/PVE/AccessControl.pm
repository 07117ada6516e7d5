# Stub for the module from libpve-access-control. It implements only what is called from a shell: creating a ticket for a user.
package PVE::AccessControl;

use strict;
use warnings;

sub assemble_ticket {
    my ($user) = @_;
    open(my $pipe, '-|', '/usr/lib/pve-lab/pve-lab', 'assemble-ticket', $user) or die "no emulator: $!\n";
    local $/;
    my $ticket = <$pipe>;
    close($pipe) or die "no ticket\n";
    return $ticket;
}

1;
