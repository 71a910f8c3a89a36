import test from 'ava';
import {
  type FileText,
  shimEndpoint,
  shimIncompatibility,
} from '../../../../../agent/containers/runtime/containerd/shim-endpoint.ts';

const PATH = '/run/containerd/s/abc';
const known = (version: number) => ({ kind: 'socket', path: PATH, version });
const json = (fields: object): FileText => ({ text: JSON.stringify(fields) });
const bootstrap = { version: 3, address: `unix://${PATH}`, protocol: 'ttrpc' };

test('shimEndpoint() reads what containerd 1.x and 2.x write', (t) => {
  t.deepEqual(shimEndpoint('missing', { text: `unix://${PATH}` }), known(2));
  t.deepEqual(shimEndpoint(json(bootstrap), 'missing'), known(3));
  // A containerd 1.x shim that 2.x has adopted has both files.
  const adopted = json({ ...bootstrap, version: 2 });
  t.deepEqual(shimEndpoint(adopted, { text: `unix://${PATH}` }), known(2));
});

test('shimEndpoint() reports no shim after an interrupted start', (t) => {
  t.deepEqual(shimEndpoint('missing', 'missing'), { kind: 'none' });
  t.deepEqual(shimEndpoint('missing', { text: '' }), { kind: 'none' });
  t.deepEqual(shimEndpoint({ text: '\n' }, 'missing'), { kind: 'none' });
});

for (const [what, file] of Object.entries<FileText>({
  'a file that cannot be read': { error: 'EACCES: permission denied' },
  'a later version': json({ ...bootstrap, version: 4 }),
  'another protocol': json({ ...bootstrap, protocol: 'grpc' }),
  'an address that is not a path': json({ ...bootstrap, address: 'vsock://3:1024' }),
  'a truncated file': { text: '{"version":3,"addr' },
})) {
  test(`shimEndpoint() does not mistake ${what} for a task without a shim`, (t) => {
    t.is(shimEndpoint(file, 'missing').kind, 'unknown');
    t.is(shimEndpoint('missing', file).kind, 'unknown');
  });
}

test('shimIncompatibility() rejects containerd 1.x on a host with containers from 2.x', (t) => {
  const shims = [2, 3, 3].map((version) => ({ kind: 'socket', path: PATH, version }) as const);
  const line = (version: string) => `containerd github.com/containerd/containerd ${version} abc`;
  t.regex(
    shimIncompatibility(line('1.7.24~ds1'), shims) ?? '',
    /^containerd 1\.7\.24~ds1 .* 2 containers/,
  );
  t.regex(shimIncompatibility(line('v1.6.20'), shims) ?? '', /^containerd 1\.6\.20 /);
  t.is(shimIncompatibility(line('1.7.24'), shims.slice(0, 1)), undefined);
  t.is(
    shimIncompatibility('containerd github.com/containerd/containerd/v2 2.1.9 abc', shims),
    undefined,
  );
  t.is(shimIncompatibility('another build', shims), undefined);
});
