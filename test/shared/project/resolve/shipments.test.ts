import test, { type ExecutionContext } from 'ava';
import { checkoutOf } from '../../../../cli/files/io/checkout.ts';
import { localBindFiles } from '../../../../cli/stack/load/io/bind-files.ts';
import type { ServiceSpecJson } from '../../../../shared/docker/api/service-spec.ts';
import { BINDS_LABEL } from '../../../../shared/labels/names.ts';
import { shipmentOf } from '../../../../shared/project/resolve/shipments.ts';
import { unpack } from '../../../../shared/shipped/io/package.ts';
import { gitRepository } from '../../../support/git-clone.ts';

/** The secret that 0.7.0 has created for these files in a deployment from Git. */
const FROM_GIT = 'app_bind.f23afedd3616fdbb';

const repository = (t: ExecutionContext) =>
  gitRepository(t, 'app', {
    'src/init.sql': 'select 1;\n',
    'src/start': '#!/bin/sh\n',
    'src/storage/logs/.gitignore': '*.log\n',
  });

type Options = Readonly<{ kind?: 'shipped' | 'volume'; deployed?: string; isOld?: boolean }>;

function ship(directory: string, { kind = 'shipped', deployed, isOld = false }: Options = {}) {
  const decision = { source: './src', kind };
  const spec: ServiceSpecJson = {
    Name: 'app_db',
    Mode: {},
    Labels: { [BINDS_LABEL]: JSON.stringify([decision]) },
    TaskTemplate: { ContainerSpec: { Secrets: [{ SecretName: deployed ?? '' }] } },
  };
  const local = localBindFiles(true, checkoutOf(directory));
  const files = { ...local, shipsCommit: async () => !isOld };
  return shipmentOf(
    { decision, mounted: [`${directory}/src/missing`], hollow: [] },
    { stack: 'app', directory, records: [], nodes: [], live: deployed ? [spec] : [], files },
  );
}

test('all clones of a commit ship the same files', async (t) => {
  const { directory, clone, shell } = repository(t);
  for (const kind of ['shipped', 'volume'] as const) {
    const { secret } = await ship(directory, { kind });
    for (const umask of ['002', '077']) t.is((await ship(clone(umask), { kind })).secret, secret);
  }
  shell('umask 077; echo private >src/key');
  const { value = Uint8Array.of() } = (await ship(directory, { kind: 'volume' })).package ?? {};
  const entries = await unpack(value, async () => value);
  t.deepEqual(
    entries.map(({ path, mode, isCommitted = false }) => [path, mode, isCommitted]),
    [
      ['', 0o755, true],
      ['init.sql', 0o644, true],
      ['key', 0o600, false],
      ['start', 0o755, true],
      ['storage', 0o777, true],
      ['storage/logs', 0o777, true],
      ['storage/logs/.gitignore', 0o644, true],
      ['missing', 0o755, true],
    ],
  );
});

test('a service keeps the files that 0.7.0 has shipped, until they change', async (t) => {
  const { clone, commit } = repository(t);
  const laptop = clone('002');
  const fromLaptop = (await ship(laptop, { isOld: true })).secret;
  t.not((await ship(laptop)).secret, fromLaptop);
  for (const deployed of [fromLaptop, FROM_GIT])
    t.is((await ship(laptop, { deployed })).secret, deployed);
  commit({ 'src/init.sql': 'select 2;\n' });
  const changed = clone('002');
  t.is((await ship(changed, { deployed: FROM_GIT })).secret, (await ship(changed)).secret);
});
