import test from 'ava';
import { meshTable } from '../../../../agent/network/mesh/table.ts';
import { MeshPhase } from '../../../../shared/gen/shoal/v1/objects.ts';

/** Returns the families of the tables that close the listener's port outside the mesh. */
function closedIn(phase: MeshPhase, host: string): string[] {
  const settings = { number: 1, phase, mtu: 1420, dataPathPort: 4789 };
  const tables = meshTable(settings, { host, port: 7000 }, '169.254.192.0/18').split(
    'delete table ',
  );
  return tables
    .filter((text) => /dport 7000 .* drop/.test(text))
    .map((text) => text.slice(0, 3).trim());
}

test("the listener's port is closed only once all nodes send through the mesh", (t) => {
  t.deepEqual(closedIn(MeshPhase.PREPARED, '0.0.0.0'), []);
  t.deepEqual(closedIn(MeshPhase.SENDING, '::'), []);
  t.deepEqual(closedIn(MeshPhase.ENFORCED, '0.0.0.0'), ['ip']);
  t.deepEqual(closedIn(MeshPhase.ENFORCED, '::'), ['ip', 'ip6']);
});
