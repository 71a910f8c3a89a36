import test from 'ava';
import { DEFAULT_FILTER } from '../../../../manager/integrations/events/alert-changes.ts';
import { eventsOf } from '../../../../manager/integrations/events/cloud-event.ts';
import { Release } from '../../../../shared/gen/shoal/v1/objects.ts';
import { EVENT_SINK_LABEL } from '../../../../shared/labels/names.ts';
import { usedFeatures } from '../../../../shared/version-gates/usage.ts';

test('an event sink receives a successful deployment only with the setting', (t) => {
  const previous = Release.fromPartial({ stack: 'shop', number: 2, kind: 'deploy', commit: 'abc' });
  const object = { ...previous, state: 'deployed' };
  const change = { table: 'release', action: 'update', object, previous } as const;
  const events = (deployments: boolean) =>
    eventsOf({ index: 7, changes: [change] }, '/c', ['alert'], { ...DEFAULT_FILTER, deployments });
  t.deepEqual(events(false), []);
  const Attributes = { name: 'shop', release: '2', kind: 'deploy', commit: 'abc' };
  t.like(events(true), [
    { id: '7-0', type: 'shoal.deployment.succeed', data: { Actor: { Attributes } } },
  ]);
});

test('the setting has a version gate, because an older leader rejects it with any value', (t) => {
  const featuresOf = (settings: object) =>
    usedFeatures('config', {
      labels: { [EVENT_SINK_LABEL]: '' },
      data: Buffer.from(JSON.stringify({ type: 'slack', ...settings })),
    });
  t.deepEqual([featuresOf({}), featuresOf({ deployments: false })], [[], ['deployment-messages']]);
});
