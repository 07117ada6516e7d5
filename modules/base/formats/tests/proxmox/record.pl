#!/usr/bin/perl
# Records what Proxmox VE's parsers, Ceph and dpkg make of each input. It reads and writes one JSON object on each line,
# and neither reads nor changes the node's configuration. See README.md.

use strict;
use warnings;

use File::Temp;
use JSON;

use PVE::AccessControl;
use PVE::DataCenterConfig;
use PVE::Firewall;
use PVE::HA::Config;
use PVE::HA::Env::PVE2;
use PVE::Jobs;
use PVE::LXC;
use PVE::Mapping::PCI;
use PVE::Network::SDN::Zones;
use PVE::QemuServer;
use PVE::ReplicationConfig;
use PVE::Storage;
use PVE::VZDump::Common;

sub bool { $_[0] ? JSON::true : JSON::false }
sub text { defined($_[0]) ? "$_[0]" : undef }
sub names { $_[0] ? [sort keys $_[0]->%*] : undef }
sub items { [PVE::Tools::split_list($_[0])] }

# A section that lacks a required setting has an ID but no content, and is recorded as null.
sub sections {
    my ($class, $raw, $describe) = @_;
    my $ids = $class->parse_config('input', $raw)->{ids};
    return { map { $_ => $ids->{$_} && $ids->{$_}->{type} ? $describe->($ids->{$_}) : undef } keys %$ids };
}

sub guest {
    my ($conf, $memory, $parse_volume, $parse_nic) = @_;
    my @volumes;
    my @parts = (['current', $conf], ['pending', $conf->{pending}], map { ['snapshot', $_] } values $conf->{snapshots}->%*);
    for my $part (@parts) {
        my ($role, $settings) = @$part;
        for my $key (grep { /^(scsi|virtio|ide|mp|rootfs|unused)\d*$/ } keys %$settings) {
            my $volume = eval { $parse_volume->($key, $settings->{$key}) } or next;
            my ($storage) = ($volume->{file} // $volume->{volume} // '') =~ /^([^:]+):/ or next;
            my $is_replicated = ($volume->{replicate} // 1) && ($volume->{media} // '') ne 'cdrom';
            my $section = $role eq 'current' && $key =~ /^unused/ ? 'unused' : $role;
            push @volumes, join(' ', $section, $key, $storage, ($volume->{size} // 0) / 2**20, $is_replicated ? 1 : 0);
        }
    }
    my $nic = $conf->{net0} && eval { $parse_nic->($conf->{net0}) } || {};
    my $startup = PVE::JSONSchema::pve_parse_startup_order($conf->{startup}) // {};
    my $name = $conf->{name} // $conf->{hostname};
    return {
        name => defined($name) && $name =~ /\S/ ? $name : undef,
        onboot => bool($conf->{onboot}),
        template => bool($conf->{template}),
        locked => bool($conf->{lock}),
        memory => text($memory),
        startup => [map { text($_) } $startup->{order}, $startup->{up} // 0, $startup->{down}],
        volumes => [sort @volumes],
        snapshots => names($conf->{snapshots}),
        bridge => $nic->{bridge},
        firewall => bool($nic->{firewall}),
        id_maps => [map { (split(' ', $_->[1]))[2] // () } ($conf->{lxc} // [])->@*],
    };
}

sub temporary_file {
    my $file = File::Temp->new;
    print $file $_[0];
    close $file;
    return $file;
}

sub ceph_value {
    my ($file, $section, $key) = @_;
    my $output = qx(ceph-conf --conf $file --section $section --lookup $key 2>&1);
    die $output if $output =~ /parse error/;
    return $output =~ s/\n\z//r;
}

sub firewall {
    my ($raw, $scope, @sections) = @_;
    my $empty = { rules => [], options => {}, map { $_ => {} } @sections };
    my $conf = PVE::Firewall::generic_fw_config_parser('' . (my $file = temporary_file($raw)), {}, $empty, $scope);
    my ($options, $aliases, $groups, $sets) = map { $_ // {} } $conf->@{qw(options aliases groups ipset)};
    my %names = (i => 'iface', p => 'proto', map { $_ => $_ } qw(dport sport source dest log));
    my $rule = sub {
        my ($r) = @_;
        [bool($r->{enable}), $r->{type}, $r->{macro} ? "$r->{macro}($r->{action})" : $r->{action},
         { map { defined($r->{ $names{$_} }) ? ($_ => $r->{ $names{$_} }) : () } keys %names }];
    };
    # A stray line becomes a rule or an entry with errors, which is never applied.
    my $rules = sub { [map { $rule->($_) } grep { $_->{type} =~ /^(in|out|group)$/ } $_[0]->@*] };
    my $entries = sub { [map { ($_->{nomatch} ? '!' : '') . $_->{cidr} } grep { $_->{cidr} =~ m!^(10\.|dc/)! } $_[0]->@*] };
    return {
        enable => $options->{enable},
        ebtables => bool($options->{ebtables} // 1),
        policy => $options->{policy_in} && lc($options->{policy_in}),
        aliases => { map { $_ => $aliases->{$_}->{cidr} } grep { length } keys %$aliases },
        rules => $rules->($conf->{rules} // []),
        groups => { map { $_ => $rules->($groups->{$_}) } keys %$groups },
        sets => { map { $_ => $entries->($sets->{$_}) } keys %$sets },
    };
}

# A line that Proxmox VE does not list as a job is recorded as null.
sub cron_job {
    my ($job) = PVE::VZDump::Common::parse_vzdump_cron_config('input', $_[0])->{jobs}->@* or return undef;
    my ($enabled) = delete $job->@{qw(enabled id starttime dow)};
    return { enabled => bool($enabled), options => { map { $_ => text($job->{$_}) } keys %$job } };
}

sub grants {
    my ($path, $node) = @_;
    my @grants = map { grants("$path/$_", $node->{children}->{$_}) } keys $node->{children}->%*;
    for my $kind (qw(users groups tokens)) {
        while (my ($id, $roles) = each $node->{$kind}->%*) {
            push @grants, map { join(' ', $path || '/', ($kind eq 'groups' ? '@' : '') . $id, $_, $roles->{$_}) } keys %$roles;
        }
    }
    return @grants;
}

sub users {
    my $conf = PVE::AccessControl::parse_user_config('input', $_[0]);
    my ($users, $groups, $roles, $pools) = map { $_ // {} } $conf->@{qw(users groups roles pools)};
    my %tokens;
    for my $user (keys %$users) {
        my $own = $users->{$user}->{tokens} // {};
        $tokens{"$user!$_"} = [bool($own->{$_}->{privsep}), $own->{$_}->{expire} || undef] for keys %$own;
    }
    return {
        users => { map { $_ => [bool($users->{$_}->{enable}), $users->{$_}->{expire} || undef, $users->{$_}->{comment} // ''] } keys %$users },
        tokens => \%tokens,
        groups => { map { $_ => [names($groups->{$_}->{users}), $groups->{$_}->{comment} // ''] } keys %$groups },
        roles => { map { $_ => names($roles->{$_}) } grep { !PVE::AccessControl::role_is_special($_) } keys %$roles },
        pools => { map { $_ => names($pools->{$_}->{vms}) } grep { $pools->{$_}->{vms}->%* } keys %$pools },
        grants => [sort(grants('', $conf->{acl_root}))],
    };
}

my %parsers = (
    'storage.cfg' => sub {
        sections('PVE::Storage::Plugin', $_[0], sub {
            my ($s) = @_;
            +{ type => $s->{type}, enabled => bool(!$s->{disable}), nodes => names($s->{nodes}), content => names($s->{content}),
               $s->{type} eq 'zfspool' ? () : (shared => bool($s->{shared}), path => $s->{path}) };
        });
    },
    'ha/resources.cfg' => sub {
        sections('PVE::HA::Resources', $_[0], sub {
            my ($s) = @_;
            +{ map { $_ => text($s->{$_}) } qw(state failback max_restart comment) };
        });
    },
    'ha/rules.cfg' => sub {
        sections('PVE::HA::Rules', $_[0], sub {
            my ($s) = @_;
            my $nodes = $s->{nodes};
            +{ type => $s->{type}, enabled => bool(!$s->{disable}), resources => names($s->{resources}), comment => $s->{comment},
               $nodes ? (strict => bool($s->{strict}), nodes => { map { $_ => 0 + $nodes->{$_}->{priority} } keys %$nodes })
                   : (affinity => $s->{affinity}) };
        });
    },
    'ha/groups.cfg' => sub {
        sections('PVE::HA::Groups', $_[0], sub {
            my ($s) = @_;
            +{ nodes => names($s->{nodes}), map { $_ => bool($s->{$_}) } qw(restricted nofailback) };
        });
    },
    'replication.cfg' => sub {
        sections('PVE::ReplicationConfig', $_[0], sub {
            my ($s) = @_;
            +{ target => $s->{target}, source => $s->{source}, schedule => $s->{schedule} // '*/15',
               enabled => bool(!$s->{disable} && !$s->{remove_job}) };
        });
    },
    'jobs.cfg' => sub {
        sections('PVE::Job::Registry', $_[0], sub {
            my ($s) = @_;
            my $selection = $s->{pool} ? ['pool', $s->{pool}]
                : $s->{all} && !$s->{vmid} ? ['all', items($s->{exclude})->@*] : ['guests', items($s->{vmid})->@*];
            +{ selection => $selection, (map { $_ => $s->{$_} } qw(schedule node storage)),
               map { $_ => bool($s->{$_}) } qw(enabled repeat-missed) };
        });
    },
    'mapping/pci.cfg' => sub {
        my $ids = sections('PVE::Mapping::PCI', $_[0], sub {
            my ($s) = @_;
            my %nodes = map { /node=(\w+)/ ? ($1 => 1) : () } ($s->{map} // [])->@*;
            +{ nodes => names(\%nodes), live => bool($s->{'live-migration-capable'}) };
        });
        +{ map { $_ => $ids->{$_} } grep { !$ids->{$_} || $ids->{$_}->{nodes}->@* || $ids->{$_}->{live} } keys %$ids };
    },
    'domains.cfg' => sub { +{ tfa => PVE::Auth::Plugin->parse_config('input', $_[0])->{ids}->{pam}->{tfa} } },
    'sdn/zones.cfg' => sub {
        sections('PVE::Network::SDN::Zones::Plugin', $_[0], sub { +{ nodes => names($_[0]->{nodes}) // [], peers => items($_[0]->{peers}) } });
    },
    'datacenter.cfg' => sub {
        my $options = PVE::DataCenterConfig::parse_datacenter_config('input', $_[0]);
        my ($migration, $ha) = map { $_ || {} } $options->@{qw(migration ha)};
        +{ network => $migration->{network}, policy => $ha->{shutdown_policy} };
    },
    'qemu-server/100.conf' => sub {
        my $conf = PVE::QemuServer::parse_vm_config('/qemu-server/100.conf', $_[0]);
        my $memory = PVE::QemuServer::Memory::get_current_memory($conf->{memory});
        guest($conf, $memory, \&PVE::QemuServer::Drive::parse_drive, \&PVE::QemuServer::Network::parse_net);
    },
    'lxc/100.conf' => sub {
        my $conf = PVE::LXC::Config::parse_pct_config('/lxc/100.conf', $_[0]);
        my $memory = ($conf->{memory} // '') =~ /\d/ ? $conf->{memory} : 512;
        guest($conf, $memory, sub { PVE::LXC::Config->parse_volume(@_) }, sub { PVE::JSONSchema::parse_property_string($PVE::LXC::Config::netconf_desc, @_) });
    },
    'ceph.conf' => sub {
        my $file = temporary_file($_[0]);
        +{ public_addr => ceph_value($file, 'mon.pve1', 'public_addr'), map { $_ => ceph_value($file, 'global', $_) } qw(mon_host public_network) };
    },
    'firewall/cluster.fw' => sub { firewall($_[0], 'cluster', qw(aliases groups ipset)) },
    'nodes/pve1/host.fw' => sub { firewall($_[0], 'host') },
    'firewall/100.fw' => sub { firewall($_[0], 'vm', qw(aliases ipset)) },
    'vzdump.cron' => sub {
        my @lines = split(/\n/, $_[0]);
        +{ map { ('line ' . ($_ + 1) => cron_job($lines[$_])) } keys @lines };
    },
    'user.cfg' => \&users,
    'versions' => sub {
        my ($first, $second) = split(' ', $_[0]);
        my $holds = sub { system('dpkg', '--compare-versions', $first, $_[0], $second) == 0 };
        +{ order => $holds->('lt') ? -1 : $holds->('gt') ? 1 : 0 };
    },
    'list' => sub { +{ items => items($_[0]) } },
    'boolean' => sub { +{ value => text(PVE::JSONSchema::parse_boolean($_[0])) } },
    'property string' => sub {
        my %optional = (type => 'string', optional => 1);
        my $format = { file => { %optional, default_key => 1 }, size => {%optional}, on => { %optional, type => 'boolean' } };
        my $values = eval { PVE::JSONSchema::parse_property_string($format, $_[0]) } // {};
        +{ map { $_ => text($values->{$_}) } keys %$format };
    },
);

$SIG{__WARN__} = sub { };
my $json = JSON->new->utf8->canonical;
while (my $line = <STDIN>) {
    my ($file, $text) = $json->decode($line)->@{qw(file text)};
    my $parser = $parsers{$file} or die "unknown file $file\n";
    utf8::encode(my $raw = $text);
    my $answer = eval { $parser->($raw) };
    print $json->encode({ file => $file, text => $text, $answer ? (value => $answer) : (rejected => JSON::true) }), "\n";
}
