import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { type Engine, EngineError } from '../../../cli/engine/io/engine.ts';
import { upgradeCluster } from '../../../cli/maintenance/io/upgrade.ts';
import { sha256 } from '../../../cli/provision/io/package-files.ts';
import { UPGRADE_WAYS } from '../../../shared/upgrade-path.ts';
import { PREVIOUS_RELEASE } from '../../../shared/version.ts';
import { partialFake } from '../../support/partial-fake.ts';

const PACKAGE = 'shoal_98.0.0_amd64.deb';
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
  others: readonly Readonly<{ node: object; status: object }>[] = [],
): Promise<void> {
  const node = {
    ID: 'n1',
    Description: { Hostname: 'h1', Platform: { Architecture } },
    Status: { State: 'ready' },
    ManagerStatus: { Reachability },
  };
  const engine = engineWith({
    '/swarm': { Spec: {} },
    '/nodes': [node, ...others.map((other) => other.node)],
    '/cluster/maintenance': {
      Nodes: [
        { ID: 'n1', Hostname: 'h1', Version, Refusals },
        ...others.map(({ status }) => status),
      ],
    },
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
  await t.throwsAsync(upgradeManager(PREVIOUS_RELEASE, 'aarch64', 'unreachable'), {
    message: /h1 needs a package for arm64/,
  });
});

test('an older package is refused before the backup', async (t) => {
  await t.throwsAsync(upgradeManager('99.0.0', 'x86_64', 'reachable'), {
    message: 'no node can be upgraded\nskipped h1: the node runs the newer 99.0.0',
  });
});

test('a host that refuses upgrades needs no package and causes no backup', async (t) => {
  await t.throwsAsync(
    upgradeManager(PREVIOUS_RELEASE, 'aarch64', 'reachable', { upgrade: 'excluded' }),
    {
      message: 'no node can be upgraded\nskipped h1: excluded',
    },
  );
});

test('a node that has never connected is skipped and listed by its ID', async (t) => {
  const silent = {
    node: { ID: 'n2', Description: {}, Status: { State: 'unknown' } },
    status: { ID: 'n2', Hostname: '', Version: '0.0.1' },
  };
  await t.throwsAsync(upgradeManager('99.0.0', 'x86_64', 'reachable', {}, [silent]), {
    message: /\nskipped n2: the node is down$/,
  });
});

test('a node that is too old prevents the upgrade, even if it is down or excluded', async (t) => {
  const old = (ID: string, State: string, Refusals: object) => ({
    node: { ID, Description: { Hostname: ID }, Status: { State } },
    status: { ID, Hostname: ID, Version: '0.0.1', Refusals },
  });
  const others = [old('h3', 'down', {}), old('h2', 'ready', { upgrade: 'excluded' })];
  const { message } = await t.throwsAsync(
    upgradeManager(PREVIOUS_RELEASE, 'x86_64', 'reachable', {}, others),
  );
  t.regex(
    message,
    /too old:\n {2}h2 runs Shoal 0\.0\.1\n {2}h3 runs Shoal 0\.0\.1\nIf a node is gone/,
  );
  t.true(message.endsWith(UPGRADE_WAYS));
});
