// Fails for a new command or route until `state-changes.ts` says whether it can change a service, a task or a volume.
import { existsSync, globSync, readFileSync } from 'node:fs';
import test from 'ava';
import type { EngineDeps } from '../../agent/api/engine/deps.ts';
import { engineRoutes } from '../../agent/api/engine/routes/all.ts';
import { namedCommands } from '../../cli/command-line/lookup.ts';
import { COMMANDS } from '../../cli/commands/all.ts';
import { COMMANDS as SEARCHED } from '../sim/operations/data/commands.ts';
import { GATES, OTHERS, STATE_CHANGES } from './state-changes.ts';

const ROOT = new URL('../..', import.meta.url);

/** Only the daemon's composition root joins the routes outside of `engineRoutes`, so they are read from the source. */
function routes(): string[] {
  const inSource = globSync('agent/api/**/*.ts', { cwd: ROOT }).flatMap(
    (file) => readFileSync(new URL(file, ROOT), 'utf8').match(/(?<=')[A-Z]+ \/[^' ]*(?=')/g) ?? [],
  );
  const all = [...engineRoutes({} as EngineDeps).map(([pattern]) => pattern), ...inSource];
  return all.filter((route) => !/^(GET|HEAD) /.test(route));
}

test('the inventory lists each command and each writing route once', (t) => {
  const existing = new Set([...namedCommands(COMMANDS).map(({ path }) => path), ...routes()]);
  const listed = [
    ...Object.values(STATE_CHANGES).flatMap(({ commands = [], routes = [] }) => [commands, routes]),
    ...Object.values(OTHERS),
  ].flat();
  t.deepEqual(listed.sort(), [...existing].sort());
});

test('each change has a gate that exists, or a reason', (t) => {
  for (const [name, { gates = [], reason }] of Object.entries(STATE_CHANGES))
    t.true(gates.length > 0 || reason !== undefined, name);
  for (const file of Object.values(GATES)) t.true(existsSync(new URL(file, ROOT)), file);
});

test('the search for lost data makes each change, or the inventory says why not', (t) => {
  const changes = Object.entries(STATE_CHANGES);
  for (const [name, { searched = [], notSearched }] of changes)
    t.true(searched.length > 0 || notSearched !== undefined, name);
  const named = new Set(changes.flatMap(([, { searched = [] }]) => searched));
  t.deepEqual([...named].sort(), Object.keys(SEARCHED).sort());
});
