// The scripts that test the paths between servers before Shoal is installed. They use only the modules of perl-base,
// which every Debian and Ubuntu system has, and they write no file.

import { quote } from '../../shared/maintenance/shell.ts';
import { PROBE_UDP_LENGTH } from '../../shared/model/network/overlay-probe.ts';
import type { Port } from './firewall.ts';

/** The name of a listener in the process list and in the output of `ss`. */
export const LISTENER_NAME = 'shoal-probe';
/** A listener exits after this time, if an interrupted command has not stopped it. */
const LISTENER_SECONDS = 120;
/** Allows for three lost SYN packets, which are retransmitted after 1 s, 3 s and 7 s. */
const CONNECT_SECONDS = 8;
/** The first four bytes of every probe. Neither WireGuard nor VXLAN accepts a packet that starts with them. */
const MAGIC = 'shoa';

/** `id` distinguishes the probes of one test. */
export type Destination = Readonly<{ id: number; address: string; port: Port }>;

/** Omits the bytes 0 and 255, which the managers' own probes and IPsec's keepalives use. */
const byteOf = (id: number): number => 1 + (id % 254);

/**
 * Returns what `collectScript` prints for the short form of a UDP probe. A node drops all other datagrams to its data path
 * port unless they come from a node.
 */
export function shortProbeName({ id, port }: Destination): string {
  return `short:${port.port}:${byteOf(id)}`;
}

const perl = (program: string, args: readonly (string | number)[]) =>
  `perl -e ${quote(program)} ${args.map((arg) => quote(String(arg))).join(' ')}`;

const CONTROL = String.raw`use strict; use Socket;
my $name = pack_sockaddr_un("\0${LISTENER_NAME}" . shift);
sub stop { my $to; socket($to, AF_UNIX, SOCK_STREAM, 0) && connect($to, $name) ? join('', <$to>) : undef }`;

/**
 * Starts a background process that collects probes. Prints `tcp PORT` for each of `tcpPorts` that it listens on, and
 * `udp` if it receives UDP probes, which needs root. It replaces an earlier listener with the same `name`.
 *
 * A raw socket receives a copy of each datagram that has passed the firewall, even if WireGuard or VXLAN owns the port.
 * The kernel queues all probes until `collectScript` asks for them.
 */
export function listenScript(name: string, tcpPorts: readonly number[]): string {
  const program = String.raw`${CONTROL}
$0 = '${LISTENER_NAME}'; $| = 1;
stop();
socket(my $control, AF_UNIX, SOCK_STREAM, 0) or die "socket: $!\n";
bind($control, $name) && listen($control, 1) or die "another path test is running\n";
my @listeners = map {
  my $tcp;
  socket($tcp, AF_INET, SOCK_STREAM | Socket::SOCK_NONBLOCK, 0) && setsockopt($tcp, SOL_SOCKET, SO_REUSEADDR, 1)
    && bind($tcp, pack_sockaddr_in($_, INADDR_ANY)) && listen($tcp, 1024) && print("tcp $_\n") ? $tcp : ();
} @ARGV;
my ($SO_ATTACH_FILTER, $SO_RCVBUFFORCE) = (26, 33);
# This BPF program accepts short probes, and the datagrams whose payload starts with the magic bytes.
my $filter = pack '(SCCL)*', 0xb1, 0, 0, 0, 0x48, 0, 0, 4, 0x15, 2, 0, ${PROBE_UDP_LENGTH}, 0x40, 0, 0, 8, 0x15, 0, 1, unpack('N', '${MAGIC}'), 6, 0, 0, 256, 6, 0, 0, 0;
my $raw;
my $hasRaw = socket($raw, AF_INET, SOCK_RAW, 17) && setsockopt($raw, SOL_SOCKET, $SO_ATTACH_FILTER, pack('S x![P] P', 7, $filter));
if ($hasRaw) { setsockopt($raw, SOL_SOCKET, $SO_RCVBUFFORCE, 1 << 22); print "udp\n" }
exit if fork // die "fork: $!\n";
open STDIN, '<', '/dev/null'; open STDOUT, '>', '/dev/null'; open STDERR, '>', '/dev/null';
alarm ${LISTENER_SECONDS};
accept(my $client, $control) or exit;
close $control;
my $data;
sub report { print $client "$_[1] ", inet_ntoa((unpack_sockaddr_in($_[0]))[1]), "\n" }
sub note { report($_[0], $1) if $data =~ /${MAGIC}(\w+:\d+)\n/ }
while ($hasRaw and my $from = recv($raw, $data, 256, MSG_DONTWAIT)) {
  my ($port, $length, $byte) = unpack 'x2 n n x2 C', substr($data, (ord($data) & 15) * 4);
  $length == ${PROBE_UDP_LENGTH} ? report($from, "short:$port:$byte") : note($from);
}
for my $tcp (@listeners) {
  while (my $from = accept(my $peer, $tcp)) { note($from) if defined recv($peer, $data, 256, MSG_DONTWAIT) }
  close $tcp;
}
close $client;`;
  return perl(program, [name, ...tcpPorts]);
}

/** Sends the probes, and prints the id of each TCP probe whose connection was accepted. */
export function sendScript(nonce: string, destinations: readonly Destination[]): string {
  const program = String.raw`use strict; use Socket;
$SIG{PIPE} = 'IGNORE';
my $nonce = shift;
my (@datagrams, %connecting, @connected);
for (@ARGV) {
  my ($id, $protocol, $address, $port, $byte) = split / /;
  my ($to, $text) = (pack_sockaddr_in($port, inet_aton($address)), "${MAGIC}$nonce:$id\n");
  socket(my $socket, AF_INET, ($protocol eq 'udp' ? SOCK_DGRAM : SOCK_STREAM) | Socket::SOCK_NONBLOCK, 0) or die "socket: $!\n";
  if ($protocol eq 'udp') { push @datagrams, [$socket, $text, $to], [$socket, chr $byte, $to] }
  else { connect($socket, $to); $connecting{$id} = [$socket, $text] }
}
# The first five rounds repeat the datagrams, because a link can lose some.
for (my $round = 0; $round < 5 || %connecting && $round < ${CONNECT_SECONDS * 10}; $round++) {
  if ($round < 5) { send($_->[0], $_->[1], 0, $_->[2]) for @datagrams }
  for my $id (keys %connecting) {
    my ($socket, $text) = @{$connecting{$id}};
    if (getpeername $socket) { send($socket, $text, 0); print "$id\n"; push @connected, $socket }
    elsif (!unpack 'i', getsockopt($socket, SOL_SOCKET, SO_ERROR)) { next }
    delete $connecting{$id};
  }
  select undef, undef, undef, 0.1;
}
# With this option, closing a socket waits until the receiver has acknowledged the probe.
for (@connected) { setsockopt($_, SOL_SOCKET, SO_LINGER, pack('ii', 1, ${CONNECT_SECONDS})); close $_ }`;
  const words = destinations.map(
    ({ id, address, port }) => `${id} ${port.protocol} ${address} ${port.port} ${byteOf(id)}`,
  );
  return perl(program, [nonce, ...words]);
}

/** Stops a listener, and prints `NONCE:ID SOURCE` for each probe that it has received. */
export function collectScript(name: string): string {
  return perl(String.raw`${CONTROL} print stop() // die "the listener has exited\n";`, [name]);
}
