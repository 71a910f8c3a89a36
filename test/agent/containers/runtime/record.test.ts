import test from 'ava';
import {
  apparmorProfileIn,
  cgroupIn,
  decodeConfig,
  decodeStatus,
  encodeConfig,
  INITIAL_STATUS,
  startFailureCode,
  stoppedState,
} from '../../../../agent/containers/runtime/record.ts';
import { ociJson } from '../../../../agent/containers/runtime/spec/oci.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { specOf } from '../../../support/spec.ts';

test('a container configuration round-trips through storage, and foreign records are ignored', (t) => {
  const config = containerConfig('true', { env: ['A=ä'] });
  t.deepEqual(decodeConfig(encodeConfig(config)), config);
  t.is(decodeConfig(undefined), undefined);
  t.is(decodeConfig(new TextEncoder().encode('{"id":1}')), undefined);
  t.is(decodeConfig(new TextEncoder().encode('nonsense')), undefined);
});

test('a container stays in the cgroup that its spec names', (t) => {
  const spec = {
    annotations: { cgroupsPath: '/of/a/user' },
    process: { env: ['X="cgroupsPath":"/y"'] },
    linux: { cgroupsPath: '/shoal/c1', resources: {} },
  };
  t.is(cgroupIn(Buffer.from(JSON.stringify(spec))), '/shoal/c1');
  t.is(cgroupIn(Buffer.from('{"linux":{}}')), undefined);
  t.is(cgroupIn(undefined), undefined);
});

test('a truncated lifecycle record is treated as an unknown state', (t) => {
  t.deepEqual(decodeStatus('{"startedAtMs":5,"exi'), INITIAL_STATUS);
  t.deepEqual(decodeStatus(undefined), INITIAL_STATUS);
  t.deepEqual(decodeStatus('{"startedAtMs":5}'), { ...INITIAL_STATUS, startedAtMs: 5 });
});

test('a container without a task is either created or exited', (t) => {
  t.is(stoppedState(INITIAL_STATUS).status, 'created');
  t.is(stoppedState({ ...INITIAL_STATUS, startedAtMs: 1 }).status, 'exited');
});

test('a failed start has the exit code that a shell would return', (t) => {
  t.is(startFailureCode('exec: "/x": stat /x: no such file or directory'), 127);
  t.is(startFailureCode('exec: "x": executable file not found in $PATH'), 127);
  t.is(startFailureCode('exec: "/x": permission denied'), 126);
  t.is(startFailureCode('something else'), 128);
  t.is(startFailureCode('something else', 126), 126);
});

test('the AppArmor profile is read from the process of a stored spec', (t) => {
  const stored = (...args: Parameters<typeof specOf>) =>
    apparmorProfileIn(Buffer.from(ociJson(specOf(...args))));
  const host = { apparmorProfile: 'docker-default' };
  const misleading = {
    env: ['A=,"root":{', 'B="apparmorProfile":"env"'],
    annotations: { apparmorProfile: 'annotation' },
  };
  t.is(stored(misleading, host), 'docker-default');
  t.is(stored(misleading), undefined);
  t.is(stored({ security: { privileged: true } }, host), 'unconfined');
  t.is(stored({ security: { apparmor: 'my "own"' } }, host), 'my "own"');
  t.is(stored({ security: { apparmor: 'mine' } }), undefined);
  t.is(apparmorProfileIn(undefined), undefined);
  t.is(apparmorProfileIn(Buffer.from('damaged,"root":{')), undefined);
});
