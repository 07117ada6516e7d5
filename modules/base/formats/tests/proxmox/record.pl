#!/usr/bin/perl
# Records what Proxmox VE's parsers make of each input. It reads and writes one JSON object on each line, and neither
# reads nor changes the node's configuration. See README.md.

use strict;
use warnings;

use JSON;

use PVE::AccessControl;
use PVE::DataCenterConfig;
use PVE::HA::Config;
use PVE::HA::Env::PVE2;
use PVE::Jobs;
use PVE::LXC;
use PVE::Mapping::PCI;
use PVE::Network::SDN::Zones;
use PVE::QemuServer;
use PVE::ReplicationConfig;
use PVE::Storage;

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
