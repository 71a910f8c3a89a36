// The loss of a host, as the shop's visitors experience it.

import type { Host } from '../../e2e/support/cluster.ts';
import type { Layout } from '../../examples/shop/stack.ts';
import type { Visitors } from '../../examples/shop/visitors.ts';
import { failuresText, hasFailed, recoveryMs } from '../../examples/shop/visits.ts';
import { settle } from '../compare/machine.ts';
import type { Session } from '../compare/session.ts';
import { addAddress, moveAddress } from './address.ts';
import { duringFault } from './faults.ts';
import { type Options, type Result, runsOf, type Scenario } from './scenario.ts';
import { HOLD_MS, type Roles, replacedAtMs, rolesOf, Shop } from './shop.ts';

type Victim = Readonly<{ isLeader: boolean; layout(roles: Roles): Layout }>;

export const VICTIMS: Readonly<Record<string, Victim>> = {
  api: {
    isLeader: false,
    layout: ({ victim, other }) => ({
      web: [victim, other],
      api: [victim, other],
      worker: [victim],
      cache: [other],
    }),
  },
  cache: {
    isLeader: false,
    layout: ({ data, victim, other }) => ({
      web: [victim, other],
      api: [data, other],
      worker: [other],
      cache: [victim],
    }),
  },
  leader: {
    isLeader: true,
    layout: ({ victim, other }) => ({
      web: [victim, other],
      api: [victim, other],
      worker: [other],
      cache: [victim],
    }),
  },
};

export const loss: Scenario = {
  supportsSwarm: true,
  async *run(session, options) {
    const cases = options.faults.flatMap((fault) =>
      options.victims.map((victim) => ({ fault, victim })),
    );
    let shop: Shop | undefined;
    let isStuck = false;
    const address = options.hasAddress ? await addAddress(session) : undefined;
    for (const [run, { fault, victim }] of runsOf(cases, options).entries()) {
      const { isLeader, layout: layoutOf } = VICTIMS[victim] as Victim;
      const roles = rolesOf(session, await (isLeader ? leaderOf(session) : session.follower()));
      shop ??= await Shop.open(session, options, layoutOf(roles));
      const layout = shop.placed(layoutOf(roles));
      await shop.stack.arrange(layout);
      // The previous run has left hanging connections, and maybe row locks.
      if (isStuck) await Promise.all(['db', 'api', 'worker'].map(shop.stack.restart, shop.stack));
      if (isStuck) await shop.stack.arrange(layout);
      const isHolder = address !== undefined && run % 2 === 0;
      if (address) await moveAddress(session, address, isHolder ? roles.victim : roles.other);
      await settle();
      await using visitors = await shop.visitors(
        address ? [{ address }] : [roles.data, roles.other],
      );
      const result = await measure(
        session,
        shop,
        visitors,
        roles.victim,
        Object.keys(layout),
        fault,
        options,
      );
      isStuck = !Object.values(result.figures).every(Number.isFinite);
      yield { ...result, name: `${fault} ${victim}${isHolder ? ', holder' : ''}` };
    }
  },
};

/** Returns the leader, after moving the leadership off the host with the data. */
async function leaderOf({ cluster, manager }: Session): Promise<Host> {
  if ((await cluster.leader(manager)) === manager) {
    const other = cluster.host(2);
    await cluster.giveRole(other, 'demote', manager.name);
    await cluster.worker(manager);
    await cluster.giveRole(other, 'promote', manager.name);
    await cluster.ready(manager, cluster.hosts.length);
  }
  return cluster.leader(manager);
}

async function measure(
  session: Session,
  shop: Shop,
  visitors: Visitors,
  victim: Host,
  services: readonly string[],
  fault: string,
  { limitMs }: Options,
): Promise<Omit<Result, 'name'>> {
  return await duringFault(session, fault, victim, async (faultAtMs) => {
    const limitAtMs = faultAtMs + limitMs;
    const replacedMs = (await replacedAtMs(shop.stack, victim, services, limitAtMs)) - faultAtMs;
    const works = await visitors.work(HOLD_MS, limitAtMs);
    const visits = await visitors.stop(faultAtMs);
    return {
      figures: {
        'all paths work again, s': works ? recoveryMs(visits, faultAtMs) / 1_000 : Infinity,
        'failed visits': visits.filter(hasFailed).length,
        'the tasks run elsewhere, s': replacedMs / 1_000,
      },
      note: failuresText(visits),
    };
  });
}
