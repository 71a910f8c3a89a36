import test from 'ava';
import { type ForwardChain, forwardingSteps } from '../../../../agent/network/kernel/forwarding.ts';

const steps = (isForwarding: boolean, ownChain?: ForwardChain, settings = {}) =>
  forwardingSteps({ enable: true, noDrop: false, ...settings }, { isForwarding, ownChain });
const NOTHING = { policy: undefined, enable: false };

test('forwarding is enabled together with the drop policy', (t) => {
  t.deepEqual(steps(false), { policy: 'drop', enable: true });
});

test('a host that already forwards is left alone', (t) => {
  t.deepEqual(steps(true), NOTHING);
  t.deepEqual(steps(true, undefined, { noDrop: true }), NOTHING);
});

test('the policy is restored if the chain was deleted, but not if it was changed', (t) => {
  t.deepEqual(steps(true, 'missing'), { policy: 'drop', enable: false });
  t.deepEqual(steps(true, 'accept'), NOTHING);
  t.deepEqual(steps(true, 'drop'), NOTHING);
});

test('ip-forward-no-drop sets no drop policy and reverts one that Shoal has set', (t) => {
  t.deepEqual(steps(false, undefined, { noDrop: true }), { policy: undefined, enable: true });
  t.deepEqual(steps(true, 'drop', { noDrop: true }), { policy: 'accept', enable: false });
});

test('ip-forward=false changes nothing', (t) => {
  t.deepEqual(steps(false, undefined, { enable: false }), NOTHING);
});
