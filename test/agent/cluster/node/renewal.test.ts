import test, { type ExecutionContext } from 'ava';
import {
  CertificateRenewer,
  type CertificateRequirements,
  renewAt,
  renewalReason,
} from '../../../../agent/cluster/node/renewal.ts';
import { silentLog } from '../../../../shared/log.ts';
import { IdentityHolder, type TlsIdentity } from '../../../../shared/pki/identity.ts';
import { ManualClock, settle } from '../../../support/manual-clock.ts';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;

test("renewAt() is between 50% and 80% of the certificate's lifetime", (t) => {
  t.is(renewAt(0, 100, 0), 50);
  t.is(renewAt(0, 100, 1), 80);
  t.is(renewAt(1_000, 2_000, 0.5), 1_650);
});

const requirements = (some: Partial<CertificateRequirements>): CertificateRequirements => ({
  rootCaPem: '',
  signingRootPem: '',
  certificateValidityMs: 0,
  renewWithinMs: 10_000,
  ...some,
});

for (const [what, wish, expected] of [
  ['there are no requirements', {}, undefined],
  ['its root is still the signing root', { signingRootPem: 'old' }, undefined],
  ['the signing root has changed', { signingRootPem: 'new' }, 'root'],
  ['the same lifetime is configured', { certificateValidityMs: 90 * DAY }, undefined],
  ['a longer lifetime is configured', { certificateValidityMs: 100 * DAY }, undefined],
  ['a shorter lifetime is configured', { certificateValidityMs: DAY }, 'life'],
] as const) {
  test(`renewalReason() for a 90-day certificate when ${what}: ${expected ?? 'no renewal'}`, (t) => {
    const life = { notBeforeMs: -HOUR, notAfterMs: 90 * DAY };
    t.is(
      renewalReason(life, (root) => root === 'old', requirements(wish)),
      expected,
    );
  });
}

/** Fake certificates are named `<root>-<number>`. Each is valid for 90 days from its creation. */
function setUp(t: ExecutionContext, renewals: (() => string)[]) {
  const clock = new ManualClock();
  const start = clock.now();
  const made = new Map<string, number>();
  const make = (certificatePem: string, rootsPem: string): TlsIdentity => {
    if (!made.has(certificatePem)) made.set(certificatePem, clock.now());
    const holder = { nodeId: 'n', role: 'worker', clusterId: 'c' } as const;
    return { certificatePem, keyPem: '', rootsPem, holder };
  };
  const identity = new IdentityHolder(make('old-1', 'old'));
  const asked: number[] = [];
  const keeper = new CertificateRenewer({
    identity,
    life: ({ certificatePem }) => {
      const atMs = made.get(certificatePem) ?? 0;
      return { notBeforeMs: atMs - HOUR, notAfterMs: atMs + 90 * DAY };
    },
    isIssuedBy: ({ certificatePem }, root) => certificatePem.startsWith(root),
    renew: async () => {
      asked.push(Math.round((clock.now() - start) / 1_000));
      const next = renewals.shift();
      if (next === undefined) throw new Error('no manager');
      return make(next(), identity.current().rootsPem);
    },
    trust: async (rootsPem) => {
      const { certificatePem } = identity.current();
      if (!rootsPem.split('+').some((root) => certificatePem.startsWith(root))) {
        throw new Error('none of the roots issued it');
      }
      return make(certificatePem, rootsPem);
    },
    clock,
    random: { next: () => 0.5, bytes: (n) => new Uint8Array(n) },
    log: silentLog,
  });
  const end = new AbortController();
  const done = keeper.run(end.signal);
  t.teardown(async () => {
    end.abort(new Error('over'));
    await done;
  });
  return { clock, identity, keeper, asked };
}

const fail = () => {
  throw new Error('no manager');
};

test('a certificate is renewed before it expires, with retries, and the new one is used', async (t) => {
  const { clock, identity, asked } = setUp(t, [fail, fail, () => 'old-2']);
  const due = (90 * DAY * 0.65) / 1_000;
  await clock.advance(due * 1_000 + 60_000);
  t.deepEqual(asked, [due, due + 5, due + 15]);
  t.is(identity.current().certificatePem, 'old-2');
});

test('a root rotation trusts the new root, renews with jitter, then drops the old root', async (t) => {
  const { clock, identity, keeper, asked } = setUp(t, [() => 'new-1']);
  await settle();
  keeper.update(requirements({ rootCaPem: 'old+new', signingRootPem: 'new' }));
  await settle();
  t.is(identity.current().rootsPem, 'old+new');
  t.deepEqual(asked, []);
  await clock.advance(5_000);
  t.deepEqual(asked, [5]);
  t.is(identity.current().certificatePem, 'new-1');
  keeper.update(requirements({ rootCaPem: 'new', signingRootPem: 'new' }));
  await settle();
  t.is(identity.current().rootsPem, 'new');
  await clock.advance(DAY);
  t.is(asked.length, 1);
});

test('a node that missed a rotation keeps its root until it has a certificate from the new one', async (t) => {
  const { clock, identity, keeper } = setUp(t, [() => 'new-1']);
  await settle();
  keeper.update(requirements({ rootCaPem: 'new', signingRootPem: 'new' }));
  await settle();
  t.is(identity.current().rootsPem, 'old');
  await clock.advance(5_000);
  t.like(identity.current(), { certificatePem: 'new-1', rootsPem: 'new' });
});

test('a rejected certificate is renewed immediately, but not in a loop', async (t) => {
  const { clock, identity, keeper, asked } = setUp(t, [() => 'old-2', () => 'old-3']);
  await settle();
  keeper.refused();
  await settle();
  t.deepEqual(asked, [0]);
  t.is(identity.current().certificatePem, 'old-2');
  keeper.refused();
  await clock.advance(4_000);
  t.is(asked.length, 1);
  await clock.advance(2_000);
  t.deepEqual(asked, [0, 5]);
});

test('a certificate is renewed when the clock jumps past its expiry, and again after the correction', async (t) => {
  const { clock, identity } = setUp(t, [() => 'old-2', () => 'old-3']);
  await settle();
  clock.step(100 * DAY);
  await clock.advance(5_000);
  t.is(identity.current().certificatePem, 'old-2');
  clock.step(-100 * DAY);
  await clock.advance(5_000);
  t.is(identity.current().certificatePem, 'old-3');
});

test('a step of the clock does not extend the pause after a failed renewal', async (t) => {
  const { clock, identity, keeper } = setUp(t, [fail, () => 'old-2']);
  keeper.refused();
  await settle();
  clock.step(-HOUR / 2);
  await clock.advance(5_000);
  t.is(identity.current().certificatePem, 'old-2');
});
