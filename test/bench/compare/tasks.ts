// Starting, replacing and removing containers.
import { settle } from './machine.ts';
import type { Scenario } from './scenario.ts';
import { type Cost, recordCost, repeat, type Session } from './session.ts';

const WARM_TASKS = 30;
const RUNS = 5;

/** Creates a service, and removes it when its tasks run. */
async function createAndRemove(
  session: Session,
  count: number,
): Promise<Readonly<{ creation: Cost; removal: Cost }>> {
  let service = '';
  const creation = await session.cost(async () => {
    service = await session.createService(count);
    await session.awaitRunning(service, count);
  });
  await settle();
  return { creation, removal: await session.cost(() => session.removeService(service)) };
}

/** The first services of a cluster, for which the daemons still load and compile their code. */
export const first: Scenario = {
  async round(session, record) {
    for (const count of [1, 10, 100]) {
      const { creation } = await createAndRemove(session, count);
      const tasks = count === 1 ? '1 task' : `${count} tasks`;
      recordCost(record, `create ${tasks} on a new cluster`, creation);
      await settle();
    }
  },
};

/** The daemons are warm if `first` has run before. */
export const tasks: Scenario = {
  rounds: 2,
  async round(session, record) {
    const { creation, removal } = await createAndRemove(session, WARM_TASKS);
    recordCost(
      record,
      `create ${WARM_TASKS} tasks with warm daemons, per task`,
      creation,
      WARM_TASKS,
    );
    recordCost(record, `remove ${WARM_TASKS} tasks, per task`, removal, WARM_TASKS);
  },
};

export const rolling: Scenario = {
  async round(session, record) {
    const service = await session.createService(20);
    await session.awaitRunning(service, 20);
    await settle();
    const update = async () => {
      const { Version } = await session.call<{ Version: { Index: number } }>(
        'GET',
        `/services/${service}`,
      );
      const spec = session.serviceSpec(service, 20, 'V=2');
      await session.call('POST', `/services/${service}/update?version=${Version.Index}`, spec);
      await session.awaitRunning(service, 20, 'V=2');
    };
    recordCost(record, 'rolling update of 20 tasks', await session.cost(update));
    await session.removeService(service);
  },
};

export const run: Scenario = {
  rounds: 2,
  async round(session, record) {
    const { cluster, manager, image } = session;
    const runOnce = () => cluster.ok(manager, 'run --rm', image, 'true');
    recordCost(record, 'docker run --rm', await session.cost(() => repeat(RUNS, 1, runOnce)), RUNS);
  },
};
