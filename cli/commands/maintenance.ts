import { MAINTENANCE_PATH } from '../../shared/docker/api/maintenance.ts';
import { parseDuration } from '../../shared/docker/duration.ts';
import {
  DEFAULT_BATCH_SIZE,
  DEFAULT_LB_DELAY_MS,
  DEFAULT_TIMEOUT_MS,
  MAX_LB_DELAY_MS,
} from '../../shared/maintenance/plan.ts';
import { positiveInteger, UsageError } from '../command-line/arguments.ts';
import { command, type Flags } from '../command-line/command.ts';
import { ALLOW_DOWNTIME } from '../command-line/downtime-flag.ts';
import { parseSshTarget } from '../engine/io/ssh.ts';
import { previewText, statusText, windowText } from '../maintenance/text.ts';
import { printLine, printOutput } from '../output/io/output.ts';
import { PASSPHRASE } from './stored-backups.ts';

const plans = () => import('../maintenance/io/follow.ts');
const upgrades = () => import('../maintenance/io/upgrade.ts');

const DETACH = {
  detach: { short: 'd', about: 'Exit immediately instead of following the progress' },
} as const satisfies Flags;

/** The state in which a plan comes to rest after each action. */
const ACTIONS: Readonly<Record<string, string>> = {
  follow: 'completed',
  pause: 'paused',
  resume: 'completed',
  cancel: 'cancelled',
};

export const clusterUpgrade = command({
  name: 'upgrade',
  about:
    "Back up the cluster and upgrade its nodes in a rolling upgrade, by default to this client's version (administrators only)",
  takes: '[PACKAGE...]',
  flags: {
    checksums: {
      value: 'FILE|URL',
      about:
        "SHA-256 checksums of the packages (default: the checksums of this client's release, or the file SHA256SUMS next to each package)",
    },
    'backup-file': {
      value: 'FILE',
      about:
        'Write the backup to this file (default: the target of the backup schedule, or a new file in the current directory)',
    },
    ...PASSPHRASE,
    'no-backup': { about: 'Do not take a backup' },
    batch: {
      value: 'N',
      about: `Number of workers to upgrade together (default: ${DEFAULT_BATCH_SIZE})`,
    },
    timeout: {
      value: 'DURATION',
      about: 'Maximum time to wait for each node to return after its upgrade (default: 2m)',
    },
    force: { about: 'Install the package even on nodes that already run the same version' },
    ssh: {
      value: '[USER@]HOST[:PORT]',
      many: true,
      about:
        'SSH address of a node that builds the package, if the client cannot download it (default: the address that the node advertises)',
    },
    ...DETACH,
  },
  waits: true,
  examples: [
    'shoal cluster upgrade',
    'shoal cluster upgrade shoal_0.7.0_amd64.deb shoal_0.7.0_arm64.deb --batch 10',
  ],
  async run({ engine, flags, rest }) {
    const { 'backup-file': file, 'passphrase-file': passphraseFile, checksums } = flags;
    if (flags['no-backup'] && (file ?? passphraseFile) !== undefined)
      throw new UsageError(
        '--no-backup cannot be combined with --backup-file or --passphrase-file',
      );
    if (checksums !== undefined && rest.length === 0)
      throw new UsageError('--checksums requires a package');
    const options = {
      packages: rest,
      checksums,
      backup: flags['no-backup'] ? undefined : { file, passphraseFile },
      ssh: (flags.ssh ?? []).map(parseSshTarget),
      timeoutMs: timeoutMs(flags.timeout) ?? DEFAULT_TIMEOUT_MS.upgrade,
      batchSize: positiveInteger('--batch', flags.batch) || DEFAULT_BATCH_SIZE,
      force: flags.force === true,
      detach: flags.detach === true,
    };
    await (await upgrades()).upgradeCluster(engine, options);
  },
});

export const clusterReboot = command({
  name: 'reboot',
  about:
    'Reboot the nodes that need a reboot, one at a time, either now or in a weekly maintenance window (administrators only)',
  takes: '[NODE...]',
  flags: {
    force: { about: 'Reboot all nodes, including those that need no reboot' },
    timeout: {
      value: 'DURATION',
      about:
        "Maximum time to wait for each node's tasks to move, and for the node to return after its reboot (default: 10m)",
    },
    'lb-delay': {
      value: 'DURATION',
      about: `How long a node's /readyz endpoint reports a failure before the node's last tasks stop. The delay lets load balancers stop sending traffic to the node (default: ${DEFAULT_LB_DELAY_MS / 1000}s)`,
    },
    ...ALLOW_DOWNTIME,
    'dry-run': { about: 'Only list the services that the reboots would interrupt' },
    window: {
      value: 'TIMES',
      about:
        'Instead of rebooting now, set the weekly window, for example "Sun 03:00-05:00", or remove it with "off". An existing window keeps the settings that you omit',
    },
    'time-zone': {
      value: 'ZONE',
      about: 'Time zone of the window, for example Europe/Berlin (default: UTC)',
    },
    ...DETACH,
  },
  waits: true,
  examples: [
    'shoal cluster reboot',
    'shoal cluster reboot --dry-run',
    'shoal cluster reboot h2 h3',
    'shoal cluster reboot --window "Sun 03:00-05:00" --time-zone Europe/Berlin',
  ],
  async run({ engine, flags, rest }) {
    const { window, 'time-zone': zone, force: Force = false, detach = false } = flags;
    const AllowDowntime = flags['allow-downtime'];
    const isDryRun = flags['dry-run'] === true;
    const TimeoutMs = timeoutMs(flags.timeout);
    const LBDelayMs = lbDelayMs(flags['lb-delay']);
    if (window !== undefined && (rest.length > 0 || Force || AllowDowntime || isDryRun))
      throw new UsageError(
        '--window cannot be combined with nodes, --force, --allow-downtime or --dry-run',
      );
    if (window === 'off' && (TimeoutMs ?? LBDelayMs) !== undefined)
      throw new UsageError('"--window off" cannot be combined with --timeout or --lb-delay');
    if (window === undefined && zone !== undefined)
      throw new UsageError('--time-zone requires --window');
    const { readStatus, runPlan } = await plans();
    const { Nodes, Window: before } = await readStatus(engine);
    if (window !== undefined) {
      const changed = {
        Times: window,
        TimeZone: zone ?? before?.TimeZone ?? '',
        TimeoutMs: TimeoutMs ?? before?.TimeoutMs,
        LBDelayMs: LBDelayMs ?? before?.LBDelayMs,
      };
      const Window = window === 'off' ? undefined : changed;
      await engine.post(MAINTENANCE_PATH, { Action: 'set-window', Window });
      return printLine(
        Window
          ? `nodes that need it reboot during ${windowText(Window)}`
          : 'the reboot window is off',
      );
    }
    if (rest.length === 0 && !Force && !Nodes.some(({ NeedsReboot }) => NeedsReboot)) {
      if (isDryRun && flags.format === 'json') return printOutput(flags, { json: [], text: '' });
      return printLine('no node needs a reboot: to reboot anyway, name the nodes or add --force');
    }
    const plan = { Kind: 'reboot', Nodes: rest, Force, TimeoutMs, AllowDowntime, LBDelayMs };
    const { previewPlan, warnAboutMemory } = await import('../provision/io/preview.ts');
    if (isDryRun) {
      const json = await previewPlan(engine, plan);
      return printOutput(flags, { json, text: previewText(json) });
    }
    await (await upgrades()).warnAboutAutolock(engine);
    await warnAboutMemory(engine, plan);
    await runPlan(engine, plan, detach);
  },
});

export const clusterMaintenance = command({
  name: 'maintenance',
  about:
    "Show each node's version and whether the node needs a reboot. With an argument, follow, pause, resume or cancel the upgrade or reboot that is in progress",
  takes: '[follow|pause|resume|cancel]',
  flags: { ...ALLOW_DOWNTIME, ...DETACH },
  waits: true,
  examples: [
    'shoal cluster maintenance',
    'shoal cluster maintenance pause',
    'shoal cluster maintenance resume --allow-downtime',
  ],
  async run({ engine, flags, rest }) {
    const [action] = rest;
    if (rest.length > 1 || (action !== undefined && !Object.hasOwn(ACTIONS, action)))
      throw new UsageError(
        `invalid action "${rest.join(' ')}": expected follow, pause, resume or cancel`,
      );
    const AllowDowntime = flags['allow-downtime'];
    if (AllowDowntime && action !== 'resume')
      throw new UsageError('--allow-downtime requires the action resume');
    const { changePlan, followPlan, readStatus } = await plans();
    const status = await readStatus(engine);
    if (action === undefined) return printOutput(flags, { json: status, text: statusText(status) });
    if (status.Plan === undefined) throw new Error('no upgrade or reboot is in progress');
    if (action !== 'follow') {
      await changePlan(engine, { Action: action, AllowDowntime }, ACTIONS[action]);
    }
    if (!flags.detach) await followPlan(engine, status.Plan.ID, ACTIONS[action]);
  },
});

function timeoutMs(text: string | undefined): number | undefined {
  const ms = text === undefined ? undefined : parseDuration(text);
  if (text !== undefined && !(ms !== undefined && ms >= 5_000))
    throw new UsageError(
      `invalid --timeout "${text}": expected a duration of at least 5s, for example 5m`,
    );
  return ms && Math.ceil(ms);
}

function lbDelayMs(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const ms = parseDuration(text);
  if (ms !== undefined && ms >= 0 && ms <= MAX_LB_DELAY_MS) return Math.ceil(ms);
  throw new UsageError(`invalid --lb-delay "${text}": expected a duration from 0s to 1h`);
}
