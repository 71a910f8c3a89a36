import { readFileSync, writeFileSync } from 'node:fs';
import { createSecureContext } from 'node:tls';
import { Limiter } from '../../../../../../shared/async/limiter.ts';
import type { RouteSample } from '../../../../../../shared/gen/shoal/v1/ingress.ts';
import { haproxyBinary, type TestedHaproxy } from '../../../../../support/haproxy.ts';
import { freePort } from '../../../../../support/ports.ts';
import { issue } from '../fixture.ts';
import { RealProxy } from '../real-proxy.ts';
import { routeOf, serviceOf, updateOf } from '../updates.ts';
import { deviationsOf } from './deviations.ts';
import { type Scenario, SHORT_TIMEOUT_MS, variantsOf } from './rows.ts';
import { Trial } from './trial.ts';

const CONCURRENT_ROWS = 48;
const SAMPLE_INTERVAL_MS = 5000;

/** Runs all variants of the scenarios, and returns the finished trials. */
export async function runScenarios(
  version: TestedHaproxy,
  scenarios: readonly Scenario[],
): Promise<Trial[]> {
  const trials = scenarios
    .flatMap((scenario) => variantsOf(scenario).map((variant) => ({ scenario, variant })))
    .map(
      ({ scenario, variant }, index) =>
        new Trial(
          scenario,
          variant,
          `r${index}.rows.test`,
          deviationsOf(version, scenario, variant),
        ),
    );
  const groups = Map.groupBy(trials, ({ scenario }) => scenario.isClientSlow === true);
  await Promise.all(
    Array.from(groups, ([isClientSlow, group]) => runOnProxy(version, group, isClientSlow)),
  );
  return trials;
}

async function runOnProxy(
  version: TestedHaproxy,
  trials: readonly Trial[],
  isClientSlow: boolean,
): Promise<void> {
  const real = await RealProxy.create(haproxyBinary(version));
  changeTimeouts(real, isClientSlow);
  try {
    for (const trial of trials) await trial.listen(trial.scenario.replicas ? await freePort() : 0);
    const { ca, certificates } = issue('*.rows.test');
    const services = trials.map(({ host, port, variant, scenario }) => {
      const route = routeOf(host, port, { protocol: variant.task, ...scenario.route });
      const tasks = Array.from({ length: scenario.replicas ?? 1 }, (_, index) => index + 1);
      return [idOf(host), serviceOf([route], tasks)] as const;
    });
    // Most tasks of a cluster are added at run time, where HAProxy has other defaults than in a file.
    const idle = services.map(([id, service]) => [id, { ...service, backends: new Map() }]);
    await real.proxy.apply(updateOf(Object.fromEntries(idle), { complete: true, certificates }));
    await real.proxy.apply(updateOf(Object.fromEntries(services)));

    const limiter = new Limiter(CONCURRENT_ROWS);
    const target = {
      httpPort: real.httpPort,
      httpsPort: real.httpsPort,
      secureContext: createSecureContext({ ca }),
    };
    const run = (trial: Trial) => trial.run(target).finally(() => trial.close());
    const samples: RouteSample[] = [];
    const sample = async () => samples.push(...(await real.proxy.sample()).routes);
    // Like shoald, the suite reads the counters before their entries expire.
    const timer = setInterval(sample, SAMPLE_INTERVAL_MS);
    try {
      const running: Promise<void>[] = [];
      for (const trial of trials) {
        if (trial.scenario.route?.timeoutMs === undefined) {
          running.push(limiter.run(() => run(trial)));
          continue;
        }
        // Rows with a short timeout start one by one, so that they do not delay each other.
        running.push(run(trial));
        await trial.untilReceived();
      }
      await Promise.all(running);
      await real.settle();
    } finally {
      clearInterval(timer);
    }
    await sample();
    const byService = Map.groupBy(samples, ({ serviceId }) => serviceId);
    for (const trial of trials) trial.checkCounts(byService.get(idOf(trial.host)) ?? []);
  } finally {
    for (const trial of trials) trial.close();
    await real.remove();
  }
}

const idOf = (host: string) => host.slice(0, host.indexOf('.'));

/** The tasks share an event loop, which can be busy for longer than the proxy waits for a connection. */
function changeTimeouts(real: RealProxy, isClientSlow: boolean): void {
  const start = real.start.bind(real);
  real.start = (args) => {
    const path = `${real.directory}/haproxy.cfg`;
    const config = readFileSync(path, 'utf8').replace(/(timeout connect) .*/g, '$1 20s');
    const clients = /(timeout (client|http-request)) .*/g;
    writeFileSync(path, isClientSlow ? config.replace(clients, `$1 ${SHORT_TIMEOUT_MS}`) : config);
    return start(args);
  };
}
