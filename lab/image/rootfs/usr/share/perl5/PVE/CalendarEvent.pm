# Stub for the module from libpve-common-perl. It supports only daily schedules given as a time in UTC.
package PVE::CalendarEvent;

use strict;
use warnings;

sub parse_calendar_event {
    my ($hour, $minute) = $_[0] =~ /^([01]?\d|2[0-3]):([0-5]\d)$/ or die "unable to parse calendar event at '$_[0]'\n";
    return $hour * 3600 + $minute * 60;
}

sub compute_next_event {
    my ($event, $last) = @_;
    my $today = $last - $last % 86400 + $event;
    return $today > $last ? $today : $today + 86400;
}

1;
