// Planned operations on three members that are separate services of an availability group, or the tasks of a global service.
import { AVAILABILITY_GROUP_LABEL } from '../../../../shared/labels/names.ts';
import { serviceSpec, withContainer } from '../specs.ts';
import { FOLLOW, on, type Steps, type Story } from './story.ts';

const NAMES = ['db1', 'db2', 'db3'];
const GROUP = { ...FOLLOW, [AVAILABILITY_GROUP_LABEL]: 'db' };

/** Fails the story at any commit after which fewer than two members are ready. */
function requireTwo(steps: Steps, names: readonly string[]): void {
  steps.world.observers.push({
    committed() {
      if (names.flatMap((name) => steps.ready(name)).length < 2)
        steps.world.fail('availability', 'fewer than two members are ready');
    },
  });
}

/** Starts the members on n0, n1 and n2. */
async function startGroup(steps: Steps): Promise<void> {
  for (const [i, name] of NAMES.entries())
    await steps.start(
      serviceSpec(name, 'db:1', { data: [name], labels: GROUP, task: on(`n${i}`) }),
    );
  requireTwo(steps, NAMES);
}

export const GROUP_STORIES = {
  async 'all members of a group are updated at once'(steps) {
    await startGroup(steps);
    for (const name of NAMES) await steps.update(name, withContainer({ image: 'db:2' }));
    await steps.world.until('the updates', () =>
      NAMES.every((name) => steps.service(name)?.updateStatus?.state === 'completed'),
    );
  },
  async 'a pinned member of a group is to reboot while another is down'(steps) {
    await startGroup(steps);
    await steps.drain('n2');
    await steps.world.until('the third member to stop', () => steps.ready('db3').length === 0);
    await steps.reboot('n0');
    await steps.world.run(10_000);
  },
  async 'two nodes of a global service with data are drained'(steps) {
    const placement = { constraints: ['n3', 'n4', 'n5'].map((id) => `node.id!=${id}`) };
    const mode = { $case: 'global', value: {} } as const;
    await steps.start(
      serviceSpec('db', 'db:1', { mode, data: ['/srv/db'], task: { placement } }),
      3,
    );
    requireTwo(steps, ['db']);
    await steps.drain('n0');
    await steps.drain('n1');
    await steps.world.run(20_000);
  },
} satisfies Record<string, Story>;
