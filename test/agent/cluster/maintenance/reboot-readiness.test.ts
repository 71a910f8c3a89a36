import test from 'ava';
import { RebootReadiness } from '../../../../agent/cluster/maintenance/reboot-readiness.ts';
import { NodeMaintenance } from '../../../../shared/gen/shoal/v1/maintenance.ts';

function start(wasRebooting: boolean, isSettled: boolean) {
  const proxy = { isSettled, problem: undefined as string | undefined };
  const readiness = new RebootReadiness(proxy, wasRebooting);
  const isReadyIn = (phase: string) => {
    readiness.update({ maintenance: NodeMaintenance.fromPartial({ phase }) });
    return readiness.problem() === undefined;
  };
  return { proxy, readiness, isReadyIn };
}

test('a node is not ready while a reboot keeps tasks off it', (t) => {
  const { isReadyIn } = start(false, true);
  const phases = ['waiting', 'moving', 'waiting', 'moving', 'stopping', 'rebooting', 'cancelled'];
  t.deepEqual(phases.map(isReadyIn), [true, false, true, false, false, false, true]);
});

test('after a reboot, a node is ready once its proxy has its routes', (t) => {
  const { proxy, readiness, isReadyIn } = start(true, false);
  t.is(readiness.problem(), 'the node is being rebooted');
  t.false(isReadyIn('verifying'));
  t.true(readiness.isRebooting);
  Object.assign(proxy, { isSettled: true, problem: 'port 80 is in use' });
  t.is(readiness.problem(), 'port 80 is in use');
  proxy.problem = undefined;
  t.is(readiness.problem(), undefined);
  proxy.isSettled = false;
  t.true(isReadyIn('verifying'), 'a later change of the routes has no effect');
});

test('an upgrade, whose installer waits for readiness, does not affect it', (t) => {
  const { isReadyIn } = start(false, false);
  t.true(['downloading', 'installing', 'verifying'].every(isReadyIn));
});
