// Puts each source of a variable through the client, the dashboard, a checkout of Git, and Docker Compose.

import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import test from 'ava';
import { projectWithValues } from '../../../cli/project/io/project-values.ts';
import { sourceWith } from '../../../shared/project/edit/source.ts';
import { changeValues } from '../../../shared/project/values/stored.ts';
import { TEST_CACHE } from '../../support/programs.ts';
import { DEPLOY, ProjectHost } from '../../support/project-host.ts';
import { editStack, FAST } from '../../support/stack-edit.ts';

const COMPOSE = `${TEST_CACHE}/docker-clients/current/plugins/docker-compose`;
const SERVICES = ['inline', 'dotenv', 'own', 'other'];

/** Each service reads the variable `X` in another way. `Y` can derive from it. */
const compose = (stack: string) => `name: ${stack}
services:
  inline: {image: app, environment: {X: "\${X:-default}", Y: "\${Y:-}"}, ${FAST}}
  dotenv: {image: app, env_file: .env, ${FAST}}
  own: {image: app, env_file: [{path: own.env, required: false}], ${FAST}}
  other: {image: app, env_file: other.env, ${FAST}}`;

type Texts = Readonly<Record<string, string>>;
type Row = Readonly<{
  shell?: string;
  untracked?: Texts;
  stored?: string;
  committed?: Texts;
  /** The value of `X` in each of `SERVICES`. */
  gets: string;
  /** The value of `Y` in the first two. */
  derived?: string;
  /** The client's warning about the stored value. */
  warning?: RegExp;
}>;

const BOTH = { '.env': 'X=committed\nY=from-$X\n', 'own.env': 'X=own\n' };
const ROWS: Readonly<Record<string, Row>> = {
  'no source': { committed: { '.env': '' }, gets: 'default,,,' },
  'committed files': {
    committed: BOTH,
    gets: 'committed,committed,own,',
    derived: 'from-committed',
  },
  'an untracked file': { untracked: { '.env': 'X=local' }, gets: 'local,local,,' },
  'the shell over files': {
    shell: 'shell',
    committed: BOTH,
    gets: 'shell,committed,own,',
    derived: 'from-shell',
  },
  'a stored value without .env': { stored: 'stored', gets: 'stored,stored,,' },
  'a stored value with an empty .env': {
    stored: 'stored',
    committed: { '.env': '' },
    gets: 'stored,stored,,',
  },
  'a stored value over committed files': {
    stored: 'stored',
    committed: BOTH,
    gets: 'stored,stored,stored,',
    derived: 'from-stored',
  },
  'a stored value over empty placeholders': {
    stored: 'stored',
    committed: { '.env': 'X=', 'own.env': 'X=' },
    gets: 'stored,stored,stored,',
  },
  'a stored value with special characters': {
    stored: 'a\n"$b" #\n',
    committed: { 'own.env': 'X' },
    gets: 'a\n"$b" #\n,'.repeat(3),
  },
  'an untracked .env over a stored value': {
    stored: 'stored',
    untracked: { '.env': 'X=local\nY=from-$X' },
    committed: { 'own.env': 'X=own' },
    gets: 'local,local,local,',
    derived: 'from-local',
    warning: /\.env:1: this file is not committed, so it overrides the stored X\./,
  },
  "a service's untracked file over a stored value": {
    stored: 'stored',
    untracked: { 'own.env': 'X=local' },
    gets: 'stored,stored,local,',
    warning: /own\.env:1: this file is not committed, so it overrides the stored X\./,
  },
  'the shell over a stored value and an untracked file': {
    shell: 'shell',
    stored: 'stored',
    untracked: { '.env': 'X=local' },
    committed: { 'own.env': 'X=own' },
    gets: 'shell,shell,shell,',
    warning: /^shoal: the shell overrides the stored X\./,
  },
};

let site: ProjectHost;
test.before(async () => {
  site = await ProjectHost.start();
});
test.after.always(() => site?.host.close());

const deployed = (stack: string) => SERVICES.map((key) => site.environmentOf(`${stack}_${key}`));
const inTree = (services: unknown) =>
  SERVICES.map((key) => ({ ...Object(services)[key].environment }));

for (const [index, [title, row]] of Object.entries(ROWS).entries()) {
  test.serial(`all clients agree on ${title}`, async (t) => {
    const { shell, untracked = {}, stored } = row;
    const committed = { 'other.env': 'Z=1', ...row.committed };
    const [client, dashboard] = [`client${index}`, `dashboard${index}`];
    const store = (stack: string) =>
      stored === undefined
        ? undefined
        : changeValues(site.engine, stack, { Variables: { X: stored } });

    await store(client);
    const directory = site.clone({ ...committed, 'compose.yaml': compose(client) }, untracked);
    const variables = shell === undefined ? {} : { X: shell };
    Object.assign(process.env, variables);
    const output = await site.shoal(directory, DEPLOY);
    delete process.env.X;
    t.regex(output, row.warning ?? /^(?!.*overrides the stored)/s);
    const expected = deployed(client);
    t.is(expected.map(({ X }) => X).join(), row.gets, output);
    if (row.derived) t.like(expected, [{ Y: row.derived }, { Y: row.derived }]);

    // Neither an edit nor a release of the values changes the client's result.
    t.deepEqual((await editStack(site.engine, client, (source) => source)).steps, []);
    t.regex(await site.shoal('', `env apply ${client}`), /has no pending values/);

    // In the dashboard, the deployed files count as committed, and the user's edits do not.
    const files = { '.env': '', ...committed };
    await editStack(site.engine, dashboard, () => ({
      ...sourceWith(compose(dashboard)),
      EnvFiles: files,
    }));
    await store(dashboard);
    await editStack(site.engine, dashboard, (source) => ({
      ...source,
      Variables: variables,
      EnvFiles: { ...source.EnvFiles, ...untracked },
    }));
    t.deepEqual(deployed(dashboard), expected);

    if (shell === undefined && row.untracked === undefined) {
      const flags = { 'compose-file': [join(directory, 'compose.yaml')] };
      const { source } = await projectWithValues(site.engine, {
        flags,
        rest: [],
        isCheckout: true,
      });
      t.deepEqual(inTree(source.load().tree.services), expected);
    }
    if (stored === undefined) {
      const options = { cwd: directory, env: variables, encoding: 'utf8' } as const;
      const config = execFileSync(COMPOSE, ['config', '--format', 'json'], options);
      t.deepEqual(inTree(JSON.parse(config).services), expected);
    }
  });
}
