import { PassThrough } from 'node:stream';
import test from 'ava';
import { driverLabelErrors, driverServiceOf } from '../../../shared/csi/driver-labels.ts';
import { frame, readFrame } from '../../../shared/csi/io/relay-frames.ts';
import { ACCESS_MODES, capabilityOf, redactError } from '../../../shared/csi/requests.ts';
import { VolumeAccessMode } from '../../../shared/gen/shoal/v1/storage.ts';

const NODE = { 'shoal.csi.id': 'ebs.csi.aws.com', 'shoal.csi.type': 'node' };

test('invalid labels describe no driver, and the error names the label', (t) => {
  t.like(driverServiceOf(NODE), { node: true, controller: false, socket: '/csi/csi.sock' });
  for (const [label, value] of [
    ['shoal.csi.id', '../x'],
    ['shoal.csi.id', 'replicated'],
    ['shoal.csi.type', 'both'],
    ['shoal.csi.fencing', 'detach'],
    ['shoal.csi.socket', '/csi.sock'],
    ['shoal.csi.socket', '/csi/../x'],
  ] as const) {
    t.is(driverServiceOf({ ...NODE, [label]: value }), undefined);
    t.true(driverLabelErrors({ ...NODE, [label]: value })[0]?.startsWith(label));
  }
  t.is(driverLabelErrors({ 'shoal.csi.type': 'node' }).length, 1);
});

test('capabilityOf() maps the scope and the sharing to an access mode', (t) => {
  for (const [scope, sharing, mode] of [
    ['single', 'all', 'SINGLE_NODE_WRITER'],
    ['single', 'readonly', 'SINGLE_NODE_READER_ONLY'],
    ['multi', 'none', 'SINGLE_NODE_WRITER'],
    ['multi', 'readonly', 'MULTI_NODE_READER_ONLY'],
    ['multi', 'onewriter', 'MULTI_NODE_SINGLE_WRITER'],
    ['multi', 'all', 'MULTI_NODE_MULTI_WRITER'],
  ] as const) {
    const { accessMode } = capabilityOf(VolumeAccessMode.fromPartial({ scope, sharing }));
    t.is(accessMode?.type, ACCESS_MODES[mode]);
  }
});

test('redactError() removes secrets', (t) => {
  t.is(redactError('mount -o pw=hunter2', { a: 'hunter', b: 'hunter2\n' }), 'mount -o pw=[secret]');
});

test('readFrame() rejects truncated and oversized frames', async (t) => {
  const read = (bytes: Buffer) => readFrame(new PassThrough().end(bytes));
  const whole = frame(Buffer.from('request'));
  t.is(String(await read(whole)), 'request');
  for (let length = 0; length < whole.length; length++)
    await t.throwsAsync(read(whole.subarray(0, length)), { message: /closed/ });
  await t.throwsAsync(read(Buffer.alloc(4, 0xff)), { message: /too large/ });
});
