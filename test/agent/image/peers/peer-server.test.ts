// Tests which peers are allowed to fetch which content, using a client and a server on loopback with cluster
// certificates.

import test, { type ExecutionContext } from 'ava';
import type { FoundImage } from '../../../../agent/image/found-image.ts';
import { PeerClient } from '../../../../agent/image/peers/io/peer-client.ts';
import { PeerServer } from '../../../../agent/image/peers/io/peer-server.ts';
import {
  foundImageIn,
  isPeerAddress,
  peersIn,
  reachedIn,
  signaturesIn,
} from '../../../../agent/image/peers/protocol.ts';
import { PeerRequestHandler } from '../../../../agent/image/peers/request-handler.ts';
import type { PeerRequest, SharedImages } from '../../../../agent/image/peers/types.ts';
import { ImageTicket } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { silentLog } from '../../../../shared/log.ts';
import { IdentityHolder, type TlsIdentity } from '../../../../shared/pki/identity.ts';
import { signImageTicket } from '../../../../shared/pki/io/image-ticket.ts';
import { createRootCa } from '../../../../shared/pki/io/x509.ts';
import { issueIdentity } from '../../../support/identity.ts';
import fc from '../../../support/properties.ts';

const root = createRootCa();
const manager = issueIdentity(root, 'manager', 'manager');
const former = issueIdentity(root, 'former', 'manager');
const worker = issueIdentity(root, 'worker', 'worker');
const other = issueIdentity(root, 'other', 'worker');
const stranger = issueIdentity(createRootCa(), 'worker', 'worker');
const elsewhere = issueIdentity(root, 'worker', 'worker', 'cluster2');

const IMAGE = `sha256:${'1'.repeat(64)}`;
const LAYER = `sha256:${'2'.repeat(64)}`;
const SECRET = `sha256:${'3'.repeat(64)}`;
const BYTES = Buffer.alloc(300_000, 'layer');
const FOUND: FoundImage = {
  digest: IMAGE,
  mediaType: 'application/vnd.oci.image.manifest.v1+json',
  sizeBytes: 500,
  architecture: 'amd64',
  os: 'linux',
  createdAt: '2026-01-01T00:00:00Z',
  isPulled: false,
  volumes: [],
};

const images: SharedImages = {
  sizeOf: async (image, digest) => (image === IMAGE && digest === LAYER ? BYTES.length : undefined),
  async *read(_digest, offset) {
    for (let at = offset; at < BYTES.length; at += 65_536) yield BYTES.subarray(at, at + 65_536);
  },
  transfer: () => undefined,
  named: async (name) => (name === 'web:1' ? FOUND : undefined),
};

const signed = (by: string) => ({ payload: Buffer.from(`{"of":"${IMAGE}"}`), signature: by });

async function start(t: ExecutionContext): Promise<string> {
  const clock = systemClock;
  const server = new PeerServer({
    identity: new IdentityHolder(other),
    images,
    signatures: async (digest) => (digest === IMAGE ? [signed('here')] : []),
    finder: () => ({ signatures: async () => [signed('elsewhere')] }),
    desk: new PeerRequestHandler({ images, finder: () => undefined, clock }),
    isManager: (nodeId) => nodeId === 'manager',
    clock,
    log: silentLog,
  });
  await server.listen('127.0.0.1', 0);
  t.teardown(() => server.close());
  return `127.0.0.1:${server.port}`;
}

const as = (identity: TlsIdentity) => new PeerClient(new IdentityHolder(identity), () => 0);
const ticketBy = (signer: TlsIdentity, nodeId = 'worker', image = IMAGE, lifeMs = 60_000) => {
  const claim = { nodeId, digest: image, untilMs: Date.now() + lifeMs };
  return Buffer.from(ImageTicket.encode(signImageTicket(claim, signer)).finish()).toString(
    'base64',
  );
};
const asked = (digest: string, offset = 0): PeerRequest => ({
  kind: 'blob',
  digest,
  offset,
  failed: [],
  waits: false,
  searches: false,
});
const { signal } = new AbortController();

test('a node with a ticket can read the image from any offset', async (t) => {
  const address = await start(t);
  for (const offset of [0, 250_000]) {
    const answer = await as(worker).request(
      address,
      ticketBy(manager),
      asked(LAYER, offset),
      signal,
    );
    if (answer.kind !== 'data') return t.fail(answer.kind);
    const parts: Uint8Array[] = [];
    for await (const part of answer.data) parts.push(part);
    t.is(answer.from, offset);
    // Only a whole blob is compressed in transit, and then has no length.
    t.is(answer.sizeBytes, offset === 0 ? 0 : BYTES.length - offset);
    t.true(Buffer.concat(parts).equals(BYTES.subarray(offset)));
  }
  t.deepEqual(await as(worker).request(address, ticketBy(manager), asked(SECRET), signal), {
    kind: 'none',
  });
});

test('a node without a valid ticket cannot read the image', async (t) => {
  const address = await start(t);
  const tickets = {
    none: '',
    rubbish: 'AAAA',
    "another node's": ticketBy(manager, 'other'),
    'too old': ticketBy(manager, 'worker', IMAGE, -1),
    'by a worker': ticketBy(worker),
    'by a manager of before': ticketBy(former),
    'by a manager of another cluster': ticketBy(
      issueIdentity(createRootCa(), 'manager', 'manager'),
    ),
  };
  for (const [which, ticket] of Object.entries(tickets)) {
    const refused = as(worker).request(address, ticket, asked(LAYER), signal);
    await t.throwsAsync(refused, { message: /responded with status 403/ }, which);
  }
  const forOther = as(worker).request(
    address,
    ticketBy(manager, 'worker', SECRET),
    asked(LAYER),
    signal,
  );
  t.deepEqual(await forOther, { kind: 'none' });
});

test('the peer server rejects clients that are not nodes of this cluster', async (t) => {
  const address = await start(t);
  for (const identity of [stranger, elsewhere]) {
    const refused = as(identity).request(address, ticketBy(manager), asked(LAYER), signal);
    await t.throwsAsync(refused, { code: 'unavailable' });
  }
});

test('only managers can resolve image names on a peer', async (t) => {
  const address = await start(t);
  t.deepEqual(await as(manager).named(address, 'web:1', signal), FOUND);
  t.is(await as(manager).named(address, 'web:2', signal), undefined);
  t.is(await as(worker).named(address, 'web:1', signal), undefined);
  t.is(await as(former).named(address, 'web:1', signal), undefined);
});

test('a node receives the signatures of an image that it is allowed to read', async (t) => {
  const address = await start(t);
  const ask = (identity: TlsIdentity, ticket: string) =>
    as(identity).signatures(address, IMAGE, ticket, signal);
  t.deepEqual(await ask(worker, ticketBy(manager)), [signed('here'), signed('elsewhere')]);
  t.deepEqual(await ask(manager, ''), [signed('here')], 'it asks the others itself');
  t.deepEqual(await ask(worker, ''), []);
  t.deepEqual(await ask(worker, ticketBy(manager, 'worker', SECRET)), []);
});

test('arbitrary peer responses are parsed safely, and invalid addresses are dropped', (t) => {
  fc.assert(
    fc.property(fc.oneof(fc.string(), fc.json()), (body) => {
      const isRight =
        peersIn(body).every(isPeerAddress) &&
        reachedIn(body) >= 0 &&
        signaturesIn(body).every(({ signature }) => typeof signature === 'string') &&
        (foundImageIn(body)?.digest.startsWith('sha256:') ?? true);
      return isRight;
    }),
    { seed: 1, numRuns: 500 },
  );
  t.deepEqual(
    peersIn(
      '{"peers":["10.0.0.1:7947","[fd00::1]:1","x/y:1","name.example:1","http://a:1",7,"a:b"]}',
    ),
    ['10.0.0.1:7947', '[fd00::1]:1'],
  );
});
