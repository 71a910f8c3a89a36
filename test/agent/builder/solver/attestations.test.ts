import test from 'ava';
import {
  attestationOf,
  attestationParts,
  provenance,
  spdxAttestation,
} from '../../../../agent/builder/solver/attestations.ts';
import { buildRequest } from '../../../support/build-plans.ts';

function made(isWhole: boolean) {
  const request = buildRequest({
    args: { A: '1', B: null },
    attest: { sbom: false, provenance: 'max', builderId: 'ci', vcs: { revision: 'abc' } },
  });
  const images = [{ reference: 'reg:5000/alpine:3', platform: 'linux/arm64', digest: 'sha256:aa' }];
  const times = { startedMs: 0, endedMs: 1_000 };
  return provenance({ request, platform: 'linux/amd64', images, ...times, isWhole });
}

test('provenance lists the base images, and the build arguments only in max mode', (t) => {
  const { type, predicate } = made(false);
  t.is(type, 'https://slsa.dev/provenance/v0.2');
  t.like(predicate, {
    builder: { id: 'ci' },
    materials: [
      { uri: 'pkg:docker/reg%3A5000/alpine@3?platform=linux%2Farm64', digest: { sha256: 'aa' } },
    ],
    invocation: { parameters: { frontend: 'dockerfile.v0' } },
    metadata: { buildFinishedOn: '1970-01-01T00:00:01.000Z' },
  });
  t.notRegex(JSON.stringify(predicate), /build-arg|filename/);
  const whole = JSON.stringify(made(true).predicate);
  t.regex(whole, /"build-arg:A":"1","build-arg:B":""/);
  t.regex(whole, /"filename":"Dockerfile"/);
});

test('attestations form a manifest that references their image', (t) => {
  const image = { digest: 'sha256:01', names: ['web:1', 'web'], platform: 'linux/amd64' };
  const { blobs, config, layers } = attestationParts(image, [spdxAttestation({ packages: [] })]);
  t.deepEqual(
    blobs.map(({ descriptor }) => descriptor.digest),
    [...layers, config].map(({ digest }) => digest),
  );
  t.deepEqual(layers[0]?.annotations, {
    'in-toto.io/predicate-type': 'https://spdx.dev/Document',
  });
  t.deepEqual(JSON.parse(`${Buffer.from(blobs[0]?.bytes ?? [])}`), {
    _type: 'https://in-toto.io/Statement/v0.1',
    predicateType: 'https://spdx.dev/Document',
    subject: ['1', 'latest'].map((tag) => ({
      name: `pkg:docker/web@${tag}?platform=linux%2Famd64`,
      digest: { sha256: '01' },
    })),
    predicate: { packages: [] },
  });
  t.deepEqual(attestationOf(config, image.digest).platform, {
    architecture: 'unknown',
    os: 'unknown',
  });
});
