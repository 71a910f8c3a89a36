import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import test from 'ava';

const SETTINGS = new URL('../../deploy/systemd/needrestart.conf', import.meta.url);
/** Evaluates the settings as needrestart does, and prints the arguments that they exempt. */
const SCRIPT = `use strict; my %nrconf = (blacklist => [qr(^/usr/bin/sudo$)], override_rc => {});
eval do { local $/; <STDIN> }; die $@ if $@;
my @patterns = (@{$nrconf{blacklist}}, grep { !$nrconf{override_rc}{$_} } keys %{$nrconf{override_rc}});
for my $name (@ARGV) { print "$name\\n" if grep { $name =~ /$_/ } @patterns }`;

function exempted(names: readonly string[], units: string): string[] {
  const input = readFileSync(SETTINGS, 'utf8').replaceAll(
    /\/run\/systemd\/units\/[^']*/g,
    () => units,
  );
  return execFileSync('perl', ['-e', SCRIPT, ...names], { input, encoding: 'utf8' })
    .trim()
    .split('\n');
}

test("needrestart leaves Shoal's processes alone, and still checks the distribution's services", (t) => {
  const always = ['/usr/bin/sudo', 'shoald.service', '/usr/lib/shoal/dist/x86_64/shoal-native'];
  const shared = ['/usr/sbin/haproxy', '/usr/bin/containerd', '/usr/bin/containerd-shim-runc-v2'];
  const names = [...always, ...shared, '/usr/sbin/sshd', 'haproxy.service'];
  t.deepEqual(exempted(names, '/missing'), [...always, ...shared]);
  // systemd keeps a symbolic link for each running unit.
  t.deepEqual(exempted(names, '/proc/self'), always);
});
