# Activates the given storages and reads their status, as pvestatd does, but each in a process of its own. Prints
# "ID active TOTAL FREE" or "ID inactive REASON" for each storage that responds within the given number of seconds.
use strict;
use POSIX ();
use PVE::RPCEnvironment;

my ($seconds, @ids) = @ARGV;
my (@warnings, %pending);
$SIG{__WARN__} = sub { push @warnings, @_ };
PVE::RPCEnvironment->setup_default_cli_env();
my $config = PVE::Storage::config();

sub status {
    my ($id) = @_;
    my $storage = $config->{ids}{$id}
        or die((map { /section '\Q$id\E'\): (.*)/ } @warnings)[0] // "its configuration is invalid", "\n");
    @warnings = ();
    PVE::Storage::activate_storage($config, $id);
    my ($total, $free, undef, $active) = PVE::Storage::Plugin->lookup($storage->{type})->status($id, $storage, {});
    die $warnings[-1] // "it is inactive\n" if !$active;
    return sprintf("active %.0f %.0f", $total, $free);
}

pipe(my $reader, my $writer) or die "cannot create a pipe: $!\n";
for my $id (@ids) {
    next if $pending{$id} = fork() // die "cannot fork: $!\n";
    setpgrp();
    # A process that is blocked in the kernel must not keep the caller's pipes open.
    open(STDOUT, ">", "/dev/null");
    open(STDERR, ">", "/dev/null");
    my $started = time();
    # A quick failure is retried, because another process may have been mounting the storage at that moment.
    my $status = eval { status($id) } // (time() - $started < 3 ? eval { status($id) } : undef);
    syswrite($writer, join(" ", $id, split(" ", $status // "inactive $@")) . "\n");
    POSIX::_exit(0);
}
close($writer);
$SIG{ALRM} = sub { kill("KILL", map { -$_ } values %pending); exit(0) };
alarm($seconds);
while (%pending and my $line = <$reader>) {
    print $line;
    delete $pending{ (split(" ", $line))[0] };
}
