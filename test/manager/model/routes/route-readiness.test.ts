import test from 'ava';
import { hasOutdatedPorts } from '../../../../manager/model/routes/route-readiness.ts';
import { ServiceSpec, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { taskFixture } from '../../../support/objects.ts';

const published = (...targets: number[]) => ({
  endpoint: { ports: targets.map((targetPort) => ({ protocol: 'tcp', targetPort })) },
});
const routed = (port: number) => ({
  labels: { 'shoal.http.host': 'shop.test', 'shoal.http.port': String(port) },
});
const LISTENING = { listeners: { ports: [8080] } };
const UDP = { endpoint: { ports: [{ protocol: 'udp', targetPort: 8080 }] } };
const closed = { ports: [9090], listensElsewhere: true };

for (const [title, spec, status, expected] of [
  ['a published port on which it listens', published(9090, 8080), LISTENING, false],
  ['another published port', published(9090), LISTENING, true],
  [
    'a published port that is known to be closed',
    published(9090),
    { closedTargets: closed },
    false,
  ],
  ['a corrected published port', published(8080), { closedTargets: closed }, true],
  ['the port of its route', routed(8080), LISTENING, false],
  ['a route to another port', routed(9090), LISTENING, true],
  ['a corrected route', routed(8080), { ...LISTENING, closedPorts: closed }, true],
  ['its TCP port published for UDP', UDP, LISTENING, true],
  ['no ports', {}, LISTENING, false],
  ['a published port, if its listeners are unknown', published(9090), {}, false],
] as const) {
  test(`the status of a task with ${title} is ${expected ? 'outdated' : 'current'}`, (t) => {
    const task = taskFixture({ status: { state: TaskState.RUNNING, ...status } });
    t.is(hasOutdatedPorts(task, ServiceSpec.fromPartial(spec)), expected);
  });
}
