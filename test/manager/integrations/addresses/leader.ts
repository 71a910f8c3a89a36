// Runs the leader's loop for floating addresses on a manual clock.
import type { AddressProvider } from '../../../../manager/integrations/addresses/provider.ts';
import { runAddresses } from '../../../../manager/integrations/addresses/runner.ts';
import { contendedWrite } from '../../../../manager/model/loop/contended-write.ts';
import { addressStatusOf } from '../../../../manager/model/routes/floating-addresses.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { AddressReport } from '../../../../shared/gen/shoal/v1/address.ts';
import { Node, NodeState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { clusterFixture, nodeFixture } from '../../../support/objects.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { storeFixture } from '../../../support/store.ts';

export const ADDRESS = '203.0.113.10';

/** The nodes are n1, n2 and so on, and their host names are their IDs. */
export async function addressFixture(count: number, provider = '', seed = 1) {
  const ids = Array.from({ length: count }, (_, at) => `n${at + 1}`);
  const fixture = await storeFixture(
    {
      cluster: [
        clusterFixture({ spec: { floating: { addresses: [{ address: ADDRESS, provider }] } } }),
      ],
      node: ids.map((id) =>
        nodeFixture({ id, status: { state: NodeState.READY }, description: { hostname: id } }),
      ),
    },
    { seed },
  );
  const { store, writer, clock } = fixture;
  const changeNode = (id: string, change: (node: Node) => Parameters<typeof Node.fromPartial>[0]) =>
    contendedWrite(fixture, undefined, async () => {
      const node = store.get('node', id) as Node;
      await writer.write([updateAction('node', Node.fromPartial({ ...node, ...change(node) }))]);
    });
  return {
    ...fixture,
    ids,
    changeNode,
    status: () => addressStatusOf(store.cluster(), ADDRESS),
    setUp: (id: string, isUp: boolean) =>
      changeNode(id, () => ({ status: { state: isUp ? NodeState.READY : NodeState.DOWN } })),
    /** Without `fields`, the node's daemon has restarted. */
    report: (id: string, fields?: Partial<AddressReport>) =>
      changeNode(id, ({ description }) => ({
        description: {
          ...description,
          floating: fields && {
            addresses: [AddressReport.fromPartial({ address: ADDRESS, ...fields })],
          },
        },
      })),
    run: (seconds: number) => clock.advance(1_000 * seconds),
    /** Starts the loop, and returns a function that ends the leadership. */
    lead(cloud: AddressProvider = partialFake({})) {
      const leadership = new AbortController();
      const deps = { ...fixture, log: silentLog, openAddressProvider: () => cloud };
      const done = runAddresses(deps, leadership.signal);
      return () => {
        leadership.abort();
        return done;
      };
    },
  };
}
