// Measures the dashboard in Chromium, in front of the engine that api.ts starts.
import { setTimeout as sleep } from 'node:timers/promises';
import { DashboardServer } from '../../../cli/dashboard/io/dashboard-server.ts';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { BROWSER_WITHIN_MS, openBrowser } from '../../support/browser.ts';
import { bytesText } from './measure.ts';

const WATCH_MS = 10_000;
const COMMIT_EVERY_MS = 1_000;

export type DashboardProbes = Readonly<{
  /** Changes the cluster state, as a busy cluster does all the time. */
  commit: () => Promise<void>;
  /** Runs the work and prints its cost for the manager and shoald, followed by the remark that the work returns. */
  measure: (title: string, work: () => Promise<string>) => Promise<void>;
}>;

export async function measureDashboard(socket: string, probes: DashboardProbes): Promise<void> {
  const server = await DashboardServer.open(new Engine(`unix://${socket}`));
  const browser = await openBrowser();
  try {
    const page = await browser.newPage();
    page.setDefaultTimeout(BROWSER_WITHIN_MS);
    const cdp = await page.context().newCDPSession(page);
    await cdp.send('Performance.enable', { timeDomain: 'threadTicks' });
    await cdp.send('Network.enable');
    let received = 0;
    cdp.on('Network.dataReceived', ({ dataLength }) => {
      received += dataLength;
    });
    const sample = async () => {
      const { metrics } = await cdp.send('Performance.getMetrics');
      const of = (wanted: string) => metrics.find(({ name }) => name === wanted)?.value ?? 0;
      return { cpuMs: of('TaskDuration') * 1000, heapBytes: of('JSHeapUsedSize'), received };
    };
    const step = (title: string, work: () => Promise<unknown>) =>
      probes.measure(`dashboard: ${title}`, async () => {
        const before = await sample();
        await work();
        const after = await sample();
        const cpu = `page cpu ${(after.cpuMs - before.cpuMs).toFixed(0)} ms`;
        return `${bytesText(after.received - before.received)} | ${cpu}, heap ${bytesText(after.heapBytes)}`;
      });
    const firstRow = (name: string) =>
      page.getByRole('listbox', { name, exact: true }).locator('.name').first().waitFor();
    const watch = async () => {
      for (let ms = 0; ms < WATCH_MS; ms += COMMIT_EVERY_MS) {
        await Promise.all([probes.commit(), sleep(COMMIT_EVERY_MS)]);
      }
    };
    await step('first view', async () => {
      await page.goto(server.url);
      await firstRow('services');
    });
    await step(`overview for ${WATCH_MS / 1000} s`, watch);
    await step('open tasks', async () => {
      await page.getByRole('link', { name: 'Tasks' }).click();
      await firstRow('tasks');
    });
    await step(`tasks for ${WATCH_MS / 1000} s`, watch);
  } finally {
    await browser.close();
    await server.close();
  }
}
