import { UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { printOutput } from '../output/io/output.ts';

export const dashboard = command({
  name: 'dashboard',
  about: 'Serve the web dashboard on localhost',
  flags: {
    port: { value: 'PORT', about: 'Port to listen on at 127.0.0.1 (default: a free port)' },
  },
  failover: 'any-time',
  examples: ['shoal dashboard', 'shoal dashboard --port 9000'],
  async run({ engine, flags }) {
    const port = Number(flags.port ?? 0);
    if (flags.port !== undefined && !(/^\d+$/.test(flags.port) && port > 0 && port < 65_536)) {
      throw new UsageError(`invalid --port "${flags.port}": expected a number from 1 to 65535`);
    }
    await engine.get('/info'); // Report a wrong daemon address here instead of in the browser.
    const { DashboardServer } = await import('../dashboard/io/dashboard-server.ts');
    const server = await DashboardServer.open(engine, port);
    const ended = new Promise<void>((resolve) => {
      process.once('SIGINT', resolve);
      process.once('SIGTERM', resolve);
    });
    const text = `Open ${server.url}\nAnyone with this URL can manage the cluster. Press Ctrl-C to stop the dashboard.\n`;
    printOutput(flags, { json: { URL: server.url }, text });
    await ended;
    await server.close();
  },
});
