// The limits of the availability rule: what counts as data, and how far `--allow-downtime` reaches.
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import { restarted, serviceSpec, stackSpec } from '../specs.ts';
import { FILE_SERVER } from '../world/disk.ts';
import { CSI_DRIVER } from '../world/storage.ts';
import { FOLLOW, type Steps, type Story } from './story.ts';

const DB = 'shop_db';
const members = (data: string) =>
  stackSpec('db', 'db:1', { replicas: 3, data: [data], labels: FOLLOW });

/** Starts an update just after an election, when the leader cannot rely on the status of any replica yet. */
async function updateInDoubt(steps: Steps): Promise<void> {
  steps.world.changeLeader();
  await steps.update(DB, restarted);
}

function untilUpdated(steps: Steps): Promise<void> {
  return steps.world.until(
    'the update',
    () => steps.service(DB)?.updateStatus?.state === 'completed' && steps.ready(DB).length === 3,
  );
}

export const OVERRIDE_STORIES = {
  'another stack is deployed with downtime while an update waits': async (steps) => {
    await steps.start(members('data-{{.Task.Slot}}'));
    await updateInDoubt(steps);
    // The release must still be running when the update asks to stop a replica.
    const update = { monitorNs: 5e9 };
    const blog = serviceSpec('blog_db', 'db:1', { labels: { [STACK_LABEL]: 'blog' }, update });
    await steps.deploy([blog], { stack: 'blog', allowDowntime: true });
    await untilUpdated(steps);
  },
  'an update follows one for which downtime was allowed': async (steps) => {
    await steps.start(members('data-{{.Task.Slot}}'));
    await steps.update(DB, restarted);
    await steps.update(DB, (spec) => spec, { serviceAction: 'allow-downtime' });
    await untilUpdated(steps);
    await updateInDoubt(steps);
    await untilUpdated(steps);
  },
  'a service with a cluster volume is updated after an election': async (steps) => {
    const access = { scope: 'multi', sharing: 'all' };
    await steps.create('volume', { name: 'uploads', driver: CSI_DRIVER, access });
    await steps.start(members('csi:uploads'));
    await updateInDoubt(steps);
    await untilUpdated(steps);
  },
  'both nodes of a service with a bind stop meeting its constraint': async (steps) => {
    const task = { placement: { constraints: ['node.labels.retired!=true'] } };
    const spec = serviceSpec('files', 'files:1', {
      replicas: 2,
      data: [`${FILE_SERVER}/files`],
      task,
    });
    const nodeIds = await steps.start(spec);
    for (const id of nodeIds) await steps.updateNode(id, { labels: { retired: 'true' } });
    await steps.world.until(
      'the tasks to leave',
      () => steps.ready('files').filter(({ nodeId }) => !nodeIds.includes(nodeId)).length === 2,
    );
  },
  'a node stops meeting a constraint while it prepares for a reboot': async (steps) => {
    const task = { placement: { constraints: ['node.labels.retired!=true'] } };
    const labels = { 'shoal.place-volume': 'prefer' };
    const spec = serviceSpec('files', 'files:1', { data: ['/srv/files'], labels, task });
    const id = await steps.startOne(spec);
    await steps.reboot(id, 5_000);
    await steps.untilPhase(id, 'moving');
    await steps.updateNode(id, { labels: { retired: 'true' } });
    await steps.untilPlanEnds();
    await steps.world.until('the task to leave', () =>
      steps.ready('files').some(({ nodeId }) => nodeId !== id),
    );
  },
} satisfies Record<string, Story>;
