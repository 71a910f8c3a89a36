// Runs one method of a `ProxyLauncher` and exits, as a shoald that is restarted after each step would. Prints the
// result or the error message as JSON.
// Usage: launcher-host.ts PROGRAM DIRECTORY start NETNS BINARY [ARGUMENT...] | running | remove

import { ProxyLauncher } from '../../../../agent/network/proxy/io/launcher.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { systemClock as clock } from '../../../../shared/io/system.ts';
import { silentLog as log } from '../../../../shared/log.ts';

const [program = '', directory = '', method, netns = '', binary = '', ...args] =
  process.argv.slice(2);
const launcher = new ProxyLauncher({
  program,
  directory,
  binaries: [binary],
  // Like the wrapper for systemd, this one can print a warning and still run the command.
  place: (argv) => ['sh', '-c', 'echo warning >&2; exec "$@"', 'sh', ...argv],
  clock,
  log,
});

async function run(): Promise<unknown> {
  if (method === 'running') return launcher.running();
  if (method === 'remove') return launcher.remove();
  const proxy = await launcher.prepare({ networkId: 'n', httpPort: 80, httpsPort: 443 }, netns);
  return proxy.start(args);
}

process.stdout.write(JSON.stringify((await run().catch(messageOf)) ?? null));
