# capture.pl MARKER...
# Captures all frames in its network namespace. For each line of input, it prints how many frames so far contained each
# marker and how many were WireGuard frames.
use strict;
use warnings;
use IO::Select;

my @markers = @ARGV;
my %count = map { $_ => 0 } @markers;
my $encrypted = 0;
socket(my $frames, 17, 3, 0x0300) or die "socket: $!";    # AF_PACKET, SOCK_RAW, ETH_P_ALL
setsockopt($frames, 1, 33, pack('i', 1 << 26));           # SO_RCVBUFFORCE
$| = 1;
print "ready\n";
my $select = IO::Select->new($frames, \*STDIN);
while (1) {
  my @ready = $select->can_read;
  if (grep { fileno($_) == fileno($frames) } @ready) {
    recv($frames, my $frame, 65536, 0);
    $count{$_} += index($frame, $_) >= 0 for @markers;
    $encrypted++ if length($frame) > 38 && unpack('n', substr($frame, 36, 2)) == 4790;
    next;
  }
  sysread(STDIN, my $line, 1) or last;
  print join(' ', $encrypted, map { $count{$_} } @markers), "\n" if $line eq "\n";
}
