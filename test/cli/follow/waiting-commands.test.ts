// Runs every command that waits while its requests fail, and checks that no command waits in another way.
import { globSync, readFileSync } from 'node:fs';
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
import { SCENARIOS, type Scenario } from './waiting-commands.ts';

const CLI_DIRECTORY = fileURLToPath(new URL('../../../cli/', import.meta.url));
const FAULTS: readonly Fault[] = ['election', 'lost-leader', 'lost-manager', 'isolated-manager'];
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
  const script = scenario.script?.() ?? (() => undefined);
  const managers = await FailingManagers.start(host, fault, script);
  try {
    const own = `unix://${host.socketPath}`;
    const engine = new Engine(own);
    await scenario.prepare?.({ host, engine, shoal: (line) => shoal(line, host, [own]) });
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
  for (const fault of FAULTS) {
    test(`${scenario.line} survives: ${fault}`, (t) =>
      limiter.run(() => survives(t, scenario, fault)));
  }
}

test('every command that waits declares it, and has a scenario', (t) => {
  const commands = COMMANDS.flatMap((entry) =>
    'commands' in entry
      ? entry.commands.map((command) => ({ ...command, name: `${entry.name} ${command.name}` }))
      : entry,
  );
  for (const { name, waits, flags = {} } of commands) {
    const hasScenario = SCENARIOS.some(({ line }) => `${line} `.startsWith(`${name} `));
    t.is(hasScenario, waits === true, name);
    // The flag --detach of exec leaves a process running.
    if (name !== 'exec' && ('wait' in flags || 'detach' in flags)) t.true(waits, name);
  }
});

/** The files that use a timer, and their reasons. A wait for the cluster belongs in `follow()` instead. */
const TIMERS = {
  'engine/io/liveness.ts': 'pings a daemon',
  'engine/io/ssh-process.ts': 'waits for the last output of ssh',
  'follow/io/follow.ts': 'follows operations',
  'follow/io/interruptible.ts': 'limits the cleanup after Ctrl-C',
  'maintenance/io/heartbeat.ts': 'changes the heartbeat period in steps',
  'migrate/io/verify.ts': 'gives a container time to fail',
  'provision/io/server.ts': 'prints the progress of an installation',
  'terminal/io/live.ts': 'redraws a live view',
  'volume/io/move-volume.ts': 'renews a hold',
};

test('only follow() polls', (t) => {
  const timer =
    /node:timers|(?<![.\w])set(Timeout|Interval)\((?!timeoutMs: )|\bsleep(OrAbort)?\(|\.after\(|\bpause: \{ clock|async\/(backoff|pacer)/;
  const files = globSync('**/*.ts', { cwd: CLI_DIRECTORY }).filter((file) =>
    timer.test(readFileSync(`${CLI_DIRECTORY}${file}`, 'utf8')),
  );
  t.deepEqual(files.sort(), Object.keys(TIMERS));
});
