import { settle } from './machine.ts';
import type { Scenario } from './scenario.ts';
import { poll, recordCost } from './session.ts';

export const join: Scenario = {
  async round(session, record) {
    const { cluster, manager } = session;
    const { JoinTokens } = await session.call<{ JoinTokens: { Worker: string; Manager: string } }>(
      'GET',
      '/swarm',
    );
    for (const role of ['Worker', 'Manager'] as const) {
      const name = `h${cluster.hosts.length + (role === 'Worker' ? 1 : 2)}`;
      const host = await cluster.add(name, '--root', session.root);
      await settle();
      const request = {
        ListenAddr: `${host.address}:2377`,
        AdvertiseAddr: host.address,
        RemoteAddrs: [`${manager.address}:2377`],
        JoinToken: JoinTokens[role],
      };
      const isReady = async () =>
        (await cluster.nodes(manager)).some(
          ({ Description, Status, ManagerStatus }) =>
            Description?.Hostname === name &&
            Status.State === 'ready' &&
            (role === 'Worker' || ManagerStatus?.Reachability === 'reachable'),
        );
      const joinHost = async () => {
        await session.call('POST', '/swarm/join', request, host);
        await poll(`${name} to be ready`, isReady);
      };
      recordCost(
        record,
        `join a ${role.toLowerCase()}`,
        await session.cost(joinHost, [...cluster.hosts, host]),
      );
    }
  },
};
