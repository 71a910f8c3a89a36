import { TOKEN_API_PORT } from '../../shared/access/api-token.ts';
import type { NodeJson } from '../../shared/docker/api/swarm.ts';
import { messageOf, ShoalError } from '../../shared/errors.ts';
import { systemClock } from '../../shared/io/system.ts';
import { joinHostPort } from '../../shared/model/network/host-port.ts';
import { parseAddress } from '../../shared/net/address.ts';
import { CONTROL_PORT } from '../../shared/process/manager-start.ts';
import { switchOf, UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import type { Engine } from '../engine/io/engine.ts';
import { follow } from '../follow/io/follow.ts';
import { updateOnce } from '../follow/io/repeat.ts';
import { hostnameOf } from '../output/hostname.ts';
import { printLine, printNote, warn } from '../output/io/output.ts';

type SwarmSpec = Readonly<{
  Version: Readonly<{ Index: number }>;
  Spec: Readonly<{ TokenAPI?: object; Dashboard?: object; ImageChecks?: object }>;
}>;

const LISTEN_TIMEOUT_MS = 5_000;
const SWITCH_TIMEOUT_MS = 120_000;

export const clusterUpdate = command({
  name: 'update',
  about:
    'Turn cluster features on or off, and wait until the nodes have applied the change. The features are the dashboard, API access with tokens, the encrypted mesh between nodes, and the daily check for newer images',
  flags: {
    mesh: { about: 'Encrypt the traffic between nodes with a WireGuard mesh' },
    'no-mesh': { about: 'Turn off the WireGuard mesh that encrypts the traffic between nodes' },
    dashboard: {
      about: `Serve the dashboard and accept API tokens over HTTPS on port ${TOKEN_API_PORT} of the managers`,
    },
    'no-dashboard': { about: 'Turn the dashboard off' },
    'token-api': {
      about:
        'Accept API tokens over HTTPS on port 2378 of the managers, even if the dashboard is off',
    },
    'no-token-api': {
      about: 'Undo --token-api. Port 2378 closes if the dashboard is off too',
    },
    'image-checks': {
      about:
        'Check once a day whether the tags of running images point to newer images in their registries (the default)',
    },
    'no-image-checks': { about: 'Turn off the daily check for newer images' },
  },
  waits: true,
  examples: [
    'shoal cluster update --dashboard',
    'shoal cluster update --mesh',
    'shoal cluster update --no-mesh',
    'shoal cluster update --token-api',
  ],
  async run({ engine, flags }) {
    const mesh = enabledOf(switchOf(flags, 'mesh'));
    const tokenApi = enabledOf(switchOf(flags, 'token-api'));
    const dashboard = enabledOf(switchOf(flags, 'dashboard'));
    const imageChecks = enabledOf(switchOf(flags, 'image-checks'));
    if (!(mesh || tokenApi || dashboard || imageChecks))
      throw new UsageError(
        '"cluster update" requires --dashboard, --token-api, --mesh or --image-checks, or their --no- forms',
      );
    await updateOnce<SwarmSpec>(engine, '/swarm', {
      change({ Spec }) {
        if (tokenApi?.Enabled === false && (dashboard?.Enabled ?? Spec.Dashboard !== undefined))
          throw new UsageError(
            'the dashboard includes the token API: to turn both off, use --no-token-api --no-dashboard',
          );
        return {
          ...Spec,
          ...(mesh && { Mesh: mesh }),
          ...(tokenApi && { TokenAPI: tokenApi }),
          ...(dashboard && { Dashboard: dashboard }),
          ...(imageChecks && { ImageChecks: imageChecks }),
        };
      },
    });
    if (imageChecks)
      printLine(`The daily check for newer images is ${imageChecks.Enabled ? 'on' : 'off'}.`);
    if (tokenApi || dashboard) await reportPort(engine, tokenApi?.Enabled, dashboard?.Enabled);
    if (mesh === undefined) return;
    await awaitSwitch(engine, mesh.Enabled);
    printLine(mesh.Enabled ? 'All traffic between nodes uses the mesh.' : 'The mesh is off.');
  },
});

function enabledOf(Enabled: boolean | undefined) {
  return Enabled === undefined ? undefined : { Enabled };
}

/** Reports the result of the requested changes. A setting that the user has not changed is undefined. */
async function reportPort(
  engine: Engine,
  tokenApi: boolean | undefined,
  dashboard: boolean | undefined,
): Promise<void> {
  if (dashboard === false) {
    const { Spec } = await engine.get<SwarmSpec>('/swarm');
    const rest = Spec.TokenAPI === undefined ? '' : ' The port still accepts API tokens.';
    printLine(`The dashboard is off, except on managers with dashboard-addr.${rest}`);
  }
  if (tokenApi === false)
    printLine('The token API is off, except on managers with dashboard-addr.');
  if (dashboard) {
    await reportAddresses(engine, 'the dashboard', 'serves the dashboard and accepts API tokens');
    printLine('To sign in, create a user with "shoal user add".');
  } else if (tokenApi) await reportAddresses(engine, 'the token API', 'accepts API tokens');
}

/** Prints the address of each manager whose port this machine can reach, and warns about the others. */
async function reportAddresses(engine: Engine, subject: string, success: string): Promise<void> {
  const { requestRoots } = await import('../engine/io/token-connection.ts');
  const check = async (host: string) => {
    const url = `https://${joinHostPort(host, TOKEN_API_PORT)}`;
    const untilMs = systemClock.monotonicMs() + LISTEN_TIMEOUT_MS;
    const problem = await follow({ subject: url, check: 'shoal doctor' }, async () => {
      const found = await requestRoots({ host, port: TOKEN_API_PORT }).then(
        ({ status }) => (status === 200 ? '' : `HTTP status ${status}`),
        messageOf,
      );
      return found === '' || systemClock.monotonicMs() >= untilMs ? found : undefined;
    });
    if (problem === '') return printLine(`${url} ${success}.`);
    warn(
      `${subject} is on, but this machine cannot reach ${url}: ${problem.trim()}. Check the manager's firewall and the log of its shoald`,
    );
  };
  const addresses = (await engine.get<readonly NodeJson[]>('/nodes')).flatMap(
    ({ ManagerStatus }) => ManagerStatus?.Addr || [],
  );
  await Promise.all(addresses.map((address) => check(parseAddress(address, CONTROL_PORT).host)));
}

/** Waits for the nodes that are not down. The managers continue the switch if this command ends early. */
async function awaitSwitch(engine: Engine, isEnabled: boolean): Promise<void> {
  const untilMs = systemClock.monotonicMs() + SWITCH_TIMEOUT_MS;
  printNote('Waiting for the nodes to switch\n');
  await follow({ subject: 'the nodes to switch', check: 'shoal doctor' }, async () => {
    const pending = (await engine.get<readonly NodeJson[]>('/nodes')).filter(
      ({ Status: { State, Mesh } }) =>
        State === 'ready' && (isEnabled ? Mesh?.Phase !== 'enforced' : Mesh !== undefined),
    );
    if (pending.length === 0) return true;
    if (systemClock.monotonicMs() > untilMs) {
      const problems = pending.flatMap((node) => {
        const { Mesh } = node.Status;
        const problem = isEnabled ? Mesh?.MeshProblem : Mesh?.UnderlayProblem;
        return problem === undefined ? [] : `node ${hostnameOf(node)} ${problem}`;
      });
      const why = problems.join('; ') || `${pending.length} nodes have not completed it`;
      throw new ShoalError(
        'failed-precondition',
        `the switch is still in progress: ${why}. It continues once that is fixed. To cancel it, run "shoal cluster update ${isEnabled ? '--no-mesh' : '--mesh'}"`,
      );
    }
    return undefined;
  });
}
