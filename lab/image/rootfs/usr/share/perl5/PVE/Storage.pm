# Stub for the pve-storage module. It takes the storages and their status from the emulator's "pvesm status".
package PVE::Storage;

use strict;
use warnings;

sub config {
    my (undef, @rows) = `pvesm status`;
    die "pvesm status failed\n" if $?;
    # Proxmox VE defines "local" even if storage.cfg does not.
    unshift @rows, 'local dir active 264212084 23553160 71732728';
    my %ids;
    @{ $ids{ $_->[0] } }{qw(type state total used free)} = @$_[1 .. 5] for map { [split] } @rows;
    return { ids => \%ids };
}

sub activate_storage { }

package PVE::Storage::Plugin;

sub lookup { return shift }

sub status {
    my (undef, undef, $storage) = @_;
    return (map({ $_ * 1024 } @$storage{qw(total free used)}), $storage->{state} eq 'active');
}

1;
