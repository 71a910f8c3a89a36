import { UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { put } from '../output/io/output.ts';

export const dashboard = command({
  name: 'dashboard',
  about: 'Serve a page that shows and manages the cluster in the browser, until Ctrl-C',
  flags: {
    port: { value: 'PORT', about: 'Use this port of 127.0.0.1 (default: a free one)' },
  },
  examples: ['shoal dashboard', 'shoal dashboard --port 9000'],
  async run({ engine, flags }) {
    const port = Number(flags.port ?? 0);
    if (flags.port !== undefined && !(/^\d+$/.test(flags.port) && port > 0 && port < 65_536)) {
      throw new UsageError(`--port must be a number from 1 to 65535, not "${flags.port}"`);
    }
    await engine.get('/info'); // Report a wrong daemon address here instead of in the browser.
    const { DashboardServer } = await import('../dashboard/io/dashboard-server.ts');
    const server = await DashboardServer.open(engine, port);
    const ended = new Promise<void>((resolve) => {
      process.once('SIGINT', resolve);
      process.once('SIGTERM', resolve);
    });
    const text = `Open ${server.url}\nWhoever has this address can manage the cluster. Ctrl-C ends it.\n`;
    put(flags, { json: { URL: server.url }, text });
    await ended;
    await server.close();
  },
});
