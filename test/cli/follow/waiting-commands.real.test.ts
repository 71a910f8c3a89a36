// Runs every command that waits while its requests fail, and checks that no command waits in another way.
import { globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { readCommandLine } from '../../../cli/command-line/io/command-line.ts';
import { COMMANDS } from '../../../cli/commands/all.ts';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { engineFor } from '../../../cli/follow/io/engine-for.ts';
import { Limiter } from '../../../shared/async/limiter.ts';
import { retryConflicts } from '../../../shared/async/retry-conflicts.ts';
import { EngineHost } from '../../support/engine-host.ts';
import { FailingManagers, type Fault } from '../../support/failing-managers.ts';
import { until } from '../../support/until.ts';
import { COPYING_SCENARIOS } from './copying-commands.ts';
import { SCENARIOS as OTHER_SCENARIOS, type Scenario } from './waiting-commands.ts';

const CLI_DIRECTORY = fileURLToPath(new URL('../../../cli/', import.meta.url));
const FAULTS: readonly Fault[] = ['election', 'lost-leader', 'lost-manager', 'isolated-manager'];
/** A command that needs one host cannot outlast that host's loss. */
const HOST_FAULTS: readonly Fault[] = ['election', 'lost-leader', 'restarted-manager'];
const SCENARIOS = [...COPYING_SCENARIOS, ...OTHER_SCENARIOS];
/** The commands that follow a log. `resumed-logs.test.ts` tests them, except `git logs`, which waits as `git sync` does. */
const STREAMS = ['service logs', 'route logs', 'logs', 'git logs'];
const ALL_COMMANDS = COMMANDS.flatMap((entry) =>
  'commands' in entry
    ? entry.commands.map((command) => ({ ...command, name: `${entry.name} ${command.name}` }))
    : entry,
);
const OUTPUTS = [process.stdout, process.stderr];
const limiter = new Limiter(16);

// The commands run in this process, because starting a client for each test would take much longer.
test.before(() => {
  for (const stream of OUTPUTS) stream.write = () => true;
  process.setMaxListeners(0);
});
test.after.always(() => {
  for (const stream of OUTPUTS) Reflect.deleteProperty(stream, 'write');
});

async function shoal(line: string, host: EngineHost, addresses: readonly string[]): Promise<void> {
  const request = readCommandLine(line.replaceAll('DIR', host.folder).split(' '), COMMANDS);
  if (request.kind === 'print') throw new Error(request.text);
  const { command, flags, rest } = request;
  await command.run({ engine: engineFor(command, () => ({ addresses })), flags, rest });
}

async function survives(t: ExecutionContext, scenario: Scenario, fault: Fault): Promise<void> {
  const host = await EngineHost.start();
  const script = scenario.script?.(host) ?? (() => undefined);
  const managers = await FailingManagers.start(host, fault, script);
  try {
    const own = `unix://${host.socketPath}`;
    const engine = new Engine(own);
    await scenario.prepare?.({
      host,
      engine,
      shoal: (line) => shoal(line, host, [own]),
      teardown: (close) => t.teardown(close),
    });
    const { addresses, writes } = managers;
    const run = async () => {
      await (scenario.run?.(engineFor({ waits: true }, () => ({ addresses }))) ??
        shoal(scenario.line, host, addresses));
      t.true(scenario.isDone(host, script), 'the command ended before its operation');
    };
    const drive = async () => {
      await until('the request', async () => writes.length > 0);
      await retryConflicts(async () => scenario.drive?.(host));
    };
    await Promise.all([run(), drive()]);
    t.true(managers.failures > 0);
    const { once } = scenario;
    if (once) t.is(writes.filter((write) => once.test(write)).length, 1, writes.join('\n'));
  } finally {
    managers.close();
    await host.close();
  }
}

// This fault takes as long as a ping's timeout, and all commands detect it in the same way.
for (const scenario of SCENARIOS.filter(({ line }) => line === 'stack rollback shop'))
  test(`${scenario.line} survives: silent-manager`, (t) => survives(t, scenario, 'silent-manager'));

for (const scenario of SCENARIOS) {
  const { line, variant } = scenario;
  const command = ALL_COMMANDS.find(({ name }) => `${line} `.startsWith(`${name} `));
  for (const fault of command?.waits === 'on-host' ? HOST_FAULTS : FAULTS) {
    test(`${line}${variant ? ` (${variant})` : ''} survives: ${fault}`, (t) =>
      limiter.run(() => survives(t, scenario, fault)));
  }
}

test('every command that waits declares it, and has a scenario', (t) => {
  for (const { name, waits, waitsWith, flags = {} } of ALL_COMMANDS) {
    const hasScenario = SCENARIOS.some(({ line }) => `${line} `.startsWith(`${name} `));
    t.is(hasScenario || STREAMS.includes(name), (waits ?? waitsWith) !== undefined, name);
    // The flag --detach of exec leaves a process running. A joining node has no manager through which to follow anything.
    const isExempt = name === 'exec' || name === 'node join';
    if (!isExempt && ['wait', 'detach', 'follow'].some((flag) => flag in flags))
      t.truthy(waits, name);
  }
});

const OFFERS_APPLY = 'it waits only if a user accepts its offer, and "env apply" can be repeated';
/** The commands that call `follow()` without declaring that they wait, and their reasons. */
const UNLISTED = {
  'commands/env-change.ts setValues': OFFERS_APPLY,
  'commands/env-change.ts unsetValues': OFFERS_APPLY,
  'commands/env-change.ts importValues': OFFERS_APPLY,
  'commands/provision.ts clusterInit': 'its server is the only manager',
};

/** Returns the top-level declarations of the client, with the names that each one uses. */
function declarations() {
  const start = /^(?=(?:export )?(?:async )?(?:function|class|const|type)\b)/m;
  return globSync('**/*.ts', { cwd: CLI_DIRECTORY }).flatMap((file) => {
    const source = readFileSync(`${CLI_DIRECTORY}${file}`, 'utf8');
    const imports = [...source.matchAll(/(?:from |import\()'(\.[^']+)'/g)];
    const visible = [file, ...imports.map(([, path = '']) => join(dirname(file), path))];
    return source.split(start).flatMap((text) => {
      const name = /^(?:export )?(?:async )?(?:function\*?|class|const) (\w+)/.exec(text)?.[1];
      const calls = new Set(text.match(/(?<![.\w])\w+(?=(<[^(]*>)?\()/g));
      return name === undefined ? [] : { file, name, text, visible, calls };
    });
  });
}

test('a command that reaches follow() declares that it waits', (t) => {
  // These files repeat single requests.
  const all = declarations().filter(({ file }) => !/^follow\/io\/(repeat|transfer)/.test(file));
  const waiting = new Set(
    all.filter(({ file, name }) => file === 'follow/io/follow.ts' && name === 'follow'),
  );
  for (const { file, name } of waiting)
    for (const one of all) if (one.visible.includes(file) && one.calls.has(name)) waiting.add(one);
  const commands = [...waiting].filter(({ text }) => /\bcommand\(\{/.test(text));
  t.true(commands.some(({ name }) => name === 'migrate'));
  const undeclared = commands.filter(({ text }) => !/^ +waits(With)?: /m.test(text));
  t.deepEqual(
    undeclared.map(({ file, name }) => `${file} ${name}`).sort(),
    Object.keys(UNLISTED).sort(),
  );
});

/** The files that use a timer, and their reasons. A wait for the cluster belongs in `follow()` instead. */
const TIMERS = {
  'build/io/build-log.ts': 'shows the duration of a build',
  'build/io/context-files.ts': 'lets Ctrl-C interrupt the reading of files',
  'engine/io/liveness.ts': 'pings a daemon',
  'engine/io/ssh-process.ts': 'waits for the last output of ssh',
  'follow/io/follow.ts': 'follows operations',
  'follow/io/interruptible.ts': 'limits the cleanup after Ctrl-C',
  'migrate/io/verify.ts': 'gives a container time to fail',
  'provision/io/download.ts': 'ends a download that stalls',
  'provision/io/join.ts': 'repeats a join, before this host is in a cluster',
  'provision/io/server.ts': 'prints the progress of an installation',
  'stack/report/io/print-visits.ts': 'waits once for the log lines of a failed visit',
  'terminal/io/live.ts': 'redraws a live view',
  'volume/io/hold.ts': 'renews a hold',
};

test('only follow() polls', (t) => {
  const timer =
    /node:timers|(?<![.\w])set(Timeout|Interval)\((?!timeoutMs: )|\bsleep(OrAbort)?\(|\.after\(|\bpause: \{ clock|async\/(backoff|pacer)/;
  const files = globSync('**/*.ts', { cwd: CLI_DIRECTORY }).filter((file) =>
    timer.test(readFileSync(`${CLI_DIRECTORY}${file}`, 'utf8')),
  );
  t.deepEqual(files.sort(), Object.keys(TIMERS));
});
