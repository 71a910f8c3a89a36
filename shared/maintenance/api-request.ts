// Calls the Engine API from a shell script on a server.

import { quote } from './shell.ts';

export type ApiRequest = Readonly<{
  socket: string;
  path: string;
  /** The limit for the whole exchange. 0 means no limit. */
  timeoutSeconds: number;
  /** A POST request reads its JSON body from standard input. The default is GET. */
  method?: 'GET' | 'POST';
}>;

/** An HTTP client that needs only the modules of perl-base. */
const PERL_CLIENT = String.raw`my ($socket, $method, $path, $seconds) = @ARGV;
$SIG{ALRM} = sub { die "no response from $socket within $seconds s\n" };
$SIG{PIPE} = "IGNORE";
alarm $seconds;
my $body = $method eq "POST" ? join("", <STDIN>) : "";
my $peer = IO::Socket::UNIX->new(Peer => $socket) or die "cannot connect to $socket: $!\n";
print $peer join("\r\n", "$method $path HTTP/1.1", "Host: shoal", "Connection: close",
  "Content-Type: application/json", "Content-Length: " . length($body), "", $body);
sub incomplete { die "the connection to $socket closed before the response was complete\n" }
sub upto { local $/ = shift; my $text = <$peer>; chomp($text) or incomplete; $text }
sub copy { my $data; read($peer, $data, $_[0]) == $_[0] or incomplete; print $data }
my $head = upto("\r\n\r\n");
if ($head =~ /^transfer-encoding: *chunked/im) { while (my $size = hex(upto("\r\n"))) { copy($size); upto("\r\n") } }
elsif ($head =~ /^content-length: *(\d+)/im) { copy($1) }
else { print <$peer> }
print "\n", substr($head, 9, 3);`;

/**
 * AppArmor's profile for curl can deny access to Unix sockets. Every installation of Debian and Ubuntu has Perl, so curl is
 * used only on other distributions.
 */
const CLIENT = String.raw`if command -v perl >/dev/null; then LC_ALL=C exec perl -MIO::Socket::UNIX -e "$0" "$@"; fi
if [ "$2" = POST ]; then body='--data-binary @-'; else body=''; fi
exec curl -q -sS --noproxy '*' --unix-socket "$1" -m "$4" -w '\n%{http_code}' -H 'Content-Type: application/json' $body "http://shoal$3"`;

/**
 * Returns a simple shell command that prints the response's body, a newline and the status code. The command fails only if
 * it receives no complete response.
 */
export function apiRequest({ socket, path, timeoutSeconds, method = 'GET' }: ApiRequest): string {
  const words = [CLIENT, PERL_CLIENT, socket, method, path, String(timeoutSeconds)];
  return `sh -c ${words.map(quote).join(' ')}`;
}

/** Splits the output of `apiRequest`. Returns undefined if the output does not end with a status code. */
export function parseApiResponse(output: string): { status: number; body: string } | undefined {
  if (!/(^|\n)\d{3}$/.test(output.slice(-4))) return undefined;
  return { status: Number(output.slice(-3)), body: output.slice(0, -4) };
}
