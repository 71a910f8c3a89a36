import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { type Engine, EngineError } from '../../../cli/engine/io/engine.ts';
import { readStatus } from '../../../cli/maintenance/io/follow.ts';
import { upgradeCluster } from '../../../cli/maintenance/io/upgrade.ts';
import { sha256 } from '../../../cli/provision/io/package-files.ts';
import { partialFake } from '../../support/partial-fake.ts';

const PACKAGE = 'shoal_0.4.0_amd64.deb';
const directory = mkdtempSync(join(tmpdir(), 'shoal-upgrade-'));
writeFileSync(join(directory, PACKAGE), 'package');
writeFileSync(join(directory, 'SHA256SUMS'), `${sha256(Buffer.from('package'))}  ${PACKAGE}\n`);
test.after.always(() => rmSync(directory, { recursive: true }));

/** Returns an engine that has only these paths, and accepts no changes. */
function engineWith(responses: Readonly<Record<string, unknown>>): Engine {
  return partialFake<Engine>({
    url: 'unix:///shoal.sock',
    tie: undefined,
    async get<T>(path: string) {
      if (path in responses) return responses[path] as T;
      throw new EngineError(404, 'page not found');
    },
  });
}

function upgradeManager(
  Version: string,
  Architecture: string,
  Reachability: string,
  Refusals: Readonly<Record<string, string>> = {},
  others: readonly object[] = [],
): Promise<void> {
  const node = {
    ID: 'n1',
    Description: { Hostname: 'h1', Platform: { Architecture } },
    Status: { State: 'ready' },
    ManagerStatus: { Reachability },
  };
  const engine = engineWith({
    '/version': {},
    '/swarm': { Spec: {} },
    '/nodes': [node, ...others],
    '/cluster/maintenance': { Nodes: [{ ID: 'n1', Version, FollowsPlans: true, Refusals }] },
  });
  return upgradeCluster(engine, {
    packages: [join(directory, PACKAGE)],
    checksums: undefined,
    backup: { file: undefined, passphraseFile: undefined },
    ssh: [],
    timeoutMs: 5_000,
    batchSize: 1,
    force: false,
    detach: false,
  });
}

test('a manager that is ready but unreachable needs a package too', async (t) => {
  await t.throwsAsync(upgradeManager('0.3.0', 'aarch64', 'unreachable'), {
    message: /h1 needs a package for arm64/,
  });
});

test('an older package is refused before the backup', async (t) => {
  await t.throwsAsync(upgradeManager('0.5.0', 'x86_64', 'reachable'), {
    message: 'no node can be upgraded\nskipped h1: the node runs the newer 0.5.0',
  });
});

test('a host that refuses upgrades needs no package and causes no backup', async (t) => {
  await t.throwsAsync(upgradeManager('0.3.0', 'aarch64', 'reachable', { upgrade: 'excluded' }), {
    message: 'no node can be upgraded\nskipped h1: excluded',
  });
});

test('a node that has never connected is skipped and listed by its ID', async (t) => {
  const silent = { ID: 'n2', Description: {}, Status: { State: 'unknown' } };
  await t.throwsAsync(upgradeManager('0.5.0', 'x86_64', 'reachable', {}, [silent]), {
    message: /\nskipped n2: the node is down$/,
  });
});

test('readStatus() explains that a manager is too old for plans', async (t) => {
  await t.throwsAsync(readStatus(engineWith({})), { message: /requires Shoal 0\.3\.0/ });
});
