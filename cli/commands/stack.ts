import type { ServiceJson, TaskJson } from '../../shared/docker/api/swarm.ts';
import { parseDuration } from '../../shared/docker/duration.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { completions } from '../../shared/model/jobs/completions.ts';
import { expectedTasks } from '../../shared/model/service/expected-tasks.ts';
import { MAX_EXPIRY_MS, noteOf } from '../../shared/project/steps/release-limits.ts';
import { BUILD_ON_FLAG, parseBuildPlace } from '../build/build-options.ts';
import { oneArgument, requireArguments, switchOf, UsageError } from '../command-line/arguments.ts';
import { type Call, command, type Flags, type Group } from '../command-line/command.ts';
import { parseTimeoutMs, TIMEOUT_FLAG } from '../command-line/timeout-flag.ts';
import type { Engine } from '../engine/io/engine.ts';
import { interruptible, RESUMABLE } from '../follow/io/interruptible.ts';
import { inform, printList, printOutput, warn } from '../output/io/output.ts';
import { YES } from '../output/io/removal.ts';
import { serviceRows, taskRows } from '../output/rows.ts';
import { argumentStack } from '../project/io/project.ts';
import { withProjectStack, withSelectedStack } from '../project/io/short-names.ts';
import { PLAN_FLAGS } from '../stack/ask/review.ts';
import { deploy } from '../stack/deploy.ts';
import { printDifference } from '../stack/diff.ts';
import {
  cancelRelease,
  cancelText,
  historyText,
  pruneReleases,
  releasesOf,
} from '../stack/history.ts';
import { CONFLICT_FLAGS, fileChoicesOf, LOAD_FLAGS } from '../stack/load/flags.ts';
import type { NameCheck } from '../stack/load/load.ts';
import { NOTE, RELEASE_FLAGS, releaseTimeoutMs } from '../stack/release/flags.ts';
import { removeKeepingData, removeWithData } from '../stack/remove.ts';
import { reportingOf } from '../stack/report/reporting.ts';
import { rollBackStack, rollbackDifference } from '../stack/rollback.ts';
import { nodesOfTasks } from '../task/io/task-nodes.ts';
import { DETACH } from './service.ts';

const NO_COLOR = {
  'no-color': { about: 'Disable colored output, like the environment variable NO_COLOR' },
} as const satisfies Flags;

function parseExpiryMs(expires: string | undefined): number | undefined {
  if (expires === undefined) return undefined;
  if (expires === 'never') return 0;
  const ms = parseDuration(expires);
  if (ms && ms <= MAX_EXPIRY_MS) return Math.ceil(ms);
  throw new UsageError(
    `invalid --expires "${expires}": expected a duration of at most ten years, for example 72h, or never`,
  );
}

function parseRelease(flag: string, text: string): number {
  if (/^[1-9]\d{0,14}$/.test(text)) return Number(text);
  throw new UsageError(`invalid ${flag} "${text}": expected a number from "shoal stack history"`);
}

export const DEPLOY_FLAGS = {
  ...LOAD_FLAGS,
  ...BUILD_ON_FLAG,
  ...PLAN_FLAGS,
  ...NO_COLOR,
  ...RELEASE_FLAGS,
  ...DETACH,
  atomic: {
    about: 'Roll back even a failed first deployment, which removes its services and their logs',
  },
  'no-atomic': { about: 'Keep a failed release for inspection instead of rolling it back' },
  ...NOTE,
  expires: {
    value: 'DURATION',
    about:
      'Create a temporary stack that is removed after this time, such as 72h, or set a new time for an existing temporary stack. The value "never" makes a temporary stack permanent',
  },
  'expire-volumes': {
    about: "With --expires, also delete the stack's own volumes when it expires",
  },
} as const satisfies Flags;

export async function deployStack(
  { engine, flags, rest }: Call<typeof DEPLOY_FLAGS>,
  checkName?: NameCheck,
): Promise<void> {
  let outcome = 'no service was changed';
  const options = {
    reporting: reportingOf(flags),
    detach: flags.detach ?? false,
    withinMs: parseTimeoutMs(flags.timeout),
    timeoutMs: releaseTimeoutMs(flags.timeout),
    atomic: switchOf(flags, 'atomic'),
    allowDowntime: flags['allow-downtime'],
    allowSharedVolumes: flags['allow-shared-volumes'],
    note: flags.note && noteOf(flags.note),
    expiresInMs: parseExpiryMs(flags.expires),
    expiresVolumes: flags['expire-volumes'],
    consent: flags,
    buildPlace: parseBuildPlace(flags['build-on']),
    onSteps: () => {
      outcome = RESUMABLE;
    },
  };
  if (options.expiresVolumes && !options.expiresInMs)
    throw new UsageError('--expire-volumes requires --expires with a duration');
  const run = (signal: AbortSignal) =>
    deploy(engine, { flags, rest, checkName }, { ...options, signal });
  await interruptible(engine, run, () => outcome);
}

const deployCommand = command({
  name: 'deploy',
  about: 'Deploy a new stack or update an existing stack from Compose files',
  takes: '[STACK]',
  waits: true,
  flags: DEPLOY_FLAGS,
  examples: [
    'shoal stack deploy -c compose.yaml shop',
    'shoal stack deploy --note "$(git rev-parse --short HEAD)" shop',
    'shoal stack deploy --expires 72h shop-pr-12',
    'shoal stack deploy -c compose.yaml -c production.yaml --prune shop',
  ],
  run: deployStack,
});

const diff = command({
  name: 'diff',
  about:
    'Show what "stack deploy" would change, without applying it. Exits with 1 if the deployment would be rejected',
  takes: '[STACK]',
  flags: {
    ...LOAD_FLAGS,
    ...BUILD_ON_FLAG,
    ...NO_COLOR,
    'allow-destructive': {
      about:
        'Do not report the deployment as rejected because of a destructive change, such as one that deletes data',
    },
    release: {
      value: 'RELEASE',
      about: 'Show what a rollback to this release would change, instead of reading Compose files',
    },
  },
  examples: ['shoal stack diff -c compose.yaml shop', 'shoal stack diff --release 4 shop'],
  async run({ engine, flags, rest }) {
    if (flags.release !== undefined) {
      const other = (Object.keys(LOAD_FLAGS) as (keyof typeof LOAD_FLAGS)[]).find(
        (name) => flags[name] && !['environment', 'stack', 'project-directory'].includes(name),
      );
      if (other) throw new UsageError(`--release cannot be combined with --${other}`);
      const to = parseRelease('--release', flags.release);
      const stack = await argumentStack(engine, flags, rest);
      const output = await rollbackDifference(engine, stack, to);
      for (const note of output.notes) warn(note);
      printOutput(flags, output);
      return;
    }
    const place = parseBuildPlace(flags['build-on']);
    const isAccepted = await printDifference(engine, { flags, rest }, place);
    if (!isAccepted) process.exitCode = 1;
  },
});

const history = command({
  name: 'history',
  about: 'List the releases of a stack',
  takes: 'STACK',
  examples: ['shoal stack history', 'shoal stack history shop'],
  async run({ engine, flags, rest }) {
    const stack = oneArgument(rest, 'a stack name');
    const releases = await releasesOf(engine, stack);
    if (releases.length === 0) {
      await servicesOf(engine, stack);
      inform(`stack ${stack} has no releases: "shoal stack deploy" records them`);
    }
    printOutput(flags, { json: releases, text: historyText(releases, Date.now()) });
  },
});

export const rollback = command({
  name: 'rollback',
  about:
    'Return the services of a stack to an earlier release. Volumes and secrets keep their content',
  takes: 'STACK',
  flags: {
    to: { value: 'RELEASE', about: 'Release to return to (default: the previous successful one)' },
    'allow-empty-volumes': {
      about:
        'If a volume or bind mount source of the earlier release no longer exists, start its services anyway, without that data',
    },
    ...PLAN_FLAGS,
    ...CONFLICT_FLAGS,
    ...NOTE,
    ...RELEASE_FLAGS,
    ...TIMEOUT_FLAG,
    ...DETACH,
  },
  waits: true,
  examples: ['shoal stack rollback shop', 'shoal stack rollback --to 4 shop'],
  async run({ engine, flags, rest }) {
    const stack = oneArgument(rest, 'a stack name');
    const body = {
      To: flags.to === undefined ? 0 : parseRelease('--to', flags.to),
      Note: flags.note && noteOf(flags.note),
      TimeoutMs: releaseTimeoutMs(flags.timeout),
      AllowDowntime: flags['allow-downtime'],
      KeepData: flags['keep-data'],
      AllowEmptyVolumes: flags['allow-empty-volumes'],
      AllowSharedVolumes: flags['allow-shared-volumes'],
    };
    const options = {
      consent: flags,
      fileChoices: fileChoicesOf(flags),
      timeoutMs: body.TimeoutMs,
      detach: flags.detach ?? false,
      reporting: reportingOf(flags),
    };
    await interruptible(engine, (signal) =>
      rollBackStack(engine, stack, body, { ...options, signal }),
    );
  },
});

const cancel = command({
  name: 'cancel',
  about:
    'Cancel the deployment or rollback that is in progress. Its remaining changes are skipped, and nothing is rolled back. Service updates that have already begun continue',
  takes: 'STACK',
  examples: ['shoal stack cancel shop'],
  async run({ engine, flags, rest }) {
    const stack = oneArgument(rest, 'a stack name');
    const release = await cancelRelease(engine, stack);
    printOutput(flags, { json: release, text: cancelText(release) });
  },
});

const prune = command({
  name: 'prune',
  about:
    'Remove old releases of a stack, to free the space that their images and uploaded project files use. You cannot roll back to a removed release',
  takes: 'STACK',
  flags: {
    keep: {
      value: 'NUMBER',
      about: 'Number of successful releases to keep, including the current one (default: 2)',
    },
  },
  examples: ['shoal stack prune shop', 'shoal stack prune --keep 5 shop'],
  async run({ engine, flags, rest }) {
    const stack = oneArgument(rest, 'a stack name');
    const { keep = '2' } = flags;
    if (!/^[1-9]\d{0,5}$/.test(keep))
      throw new UsageError(`invalid --keep "${keep}": expected a positive number`);
    const json = await pruneReleases(engine, stack, Number(keep));
    const count = `${json.Removed} ${json.Removed === 1 ? 'release' : 'releases'}`;
    printOutput(flags, { json, text: `removed ${count} of stack ${stack}\n` });
  },
});

const ofStack = (stack: string) => ({ label: [`${STACK_LABEL}=${stack}`] });

async function servicesOf(engine: Engine, stack: string): Promise<readonly ServiceJson[]> {
  const services = await engine.get<ServiceJson[]>('/services?status=true', ofStack(stack));
  if (services.length === 0) throw new Error(`stack "${stack}" not found: see "shoal stack ls"`);
  return services;
}

const ls = command({
  name: 'ls',
  about: 'List stacks',
  examples: ['shoal stack ls'],
  async run({ engine, flags }) {
    const services = await engine.get<ServiceJson[]>('/services?status=true', {
      label: [STACK_LABEL],
    });
    const stacks = Map.groupBy(services, ({ Spec }) => Spec.Labels?.[STACK_LABEL] ?? '');
    const rows = [...stacks].sort(([a], [b]) => a.localeCompare(b, 'en'));
    const sum = (all: readonly ServiceJson[], count: (service: ServiceJson) => number) =>
      all
        .filter((service) => completions(service) === undefined)
        .reduce((total, service) => total + count(service), 0);
    const running = ({ ServiceStatus }: ServiceJson) => ServiceStatus?.RunningTasks ?? 0;
    printList(
      flags,
      rows.map(([Name, all]) => ({ Name, Services: all.length })),
      {
        headings: ['NAME', 'SERVICES', 'TASKS'],
        rows: rows.map(([name, all]) => [
          name,
          String(all.length),
          `${sum(all, running)}/${sum(all, expectedTasks)}`,
        ]),
      },
    );
  },
});

const services = command({
  name: 'services',
  about: 'List the services of a stack',
  takes: 'STACK',
  examples: ['shoal stack services shop'],
  async run({ engine, flags, rest }) {
    const found = await servicesOf(engine, oneArgument(rest, 'a stack name'));
    printList(flags, found, serviceRows(found));
  },
});

const ps = command({
  name: 'ps',
  about: 'List the tasks of a stack',
  takes: 'STACK',
  examples: ['shoal stack ps shop'],
  async run({ engine, flags, rest }) {
    const found = await servicesOf(engine, oneArgument(rest, 'a stack name'));
    const tasks = await engine.get<TaskJson[]>('/tasks', { service: found.map(({ ID }) => ID) });
    const nodes = await nodesOfTasks(engine, tasks);
    printList(flags, tasks, taskRows(tasks, nodes, found, Date.now()));
  },
});

const rm = command({
  name: 'rm',
  about:
    'Remove one or more stacks with their releases, services, secrets, configs and networks. Volumes are kept and listed, unless you pass --volumes',
  takes: 'STACK...',
  flags: {
    volumes: {
      about:
        "Also delete the stack's own volumes on all nodes. Backups, host paths, and external or shared volumes are kept",
    },
    ...YES,
    timeout: {
      ...TIMEOUT_FLAG.timeout,
      about: 'Maximum time to wait for the deletion of the volumes (default: 5m)',
    },
  },
  examples: [
    'shoal stack rm shop',
    'shoal stack rm --volumes shop-pr-12',
    'shoal stack rm --environment staging',
  ],
  waitsWith: 'volumes',
  async run({ engine, flags, rest }) {
    const options = {
      isConfirmed: flags.yes === true,
      timeoutMs: parseTimeoutMs(flags.timeout ?? '5m'),
    };
    for (const stack of requireArguments(rest, 'a stack name'))
      await (flags.volumes
        ? removeWithData(engine, stack, options)
        : removeKeepingData(engine, stack));
  },
});

export const stack: Group = {
  name: 'stack',
  about: 'Manage stacks',
  commands: [
    deployCommand,
    diff,
    ...[history, rollback, cancel, prune].map(withProjectStack),
    ls,
    ...[services, ps].map(withProjectStack),
    withSelectedStack(rm),
  ],
};
