import test from 'ava';
import { BuildError } from '../../../../agent/builder/errors.ts';
import { planOf } from '../../../support/build-request.ts';

const PATH = 'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

test('planBuild() plans only the stages that the target needs', (t) => {
  const text = `
ARG VERSION=3
FROM --platform=$BUILDPLATFORM golang:\${VERSION} AS build
WORKDIR /src
COPY go.* ./
RUN go build -o /app
FROM golang AS unused
RUN exit 1
FROM alpine
COPY --from=build --chmod=755 /app /usr/bin/
CMD ["app"]
`;
  const plan = planOf(text);
  t.deepEqual(
    plan.steps.map(({ title }) => title),
    [
      '[build 2/4] WORKDIR /src',
      '[build 3/4] COPY go.* ./',
      '[build 4/4] RUN go build -o /app',
      '[stage-2 2/2] COPY --from=build --chmod=755 /app /usr/bin/',
    ],
  );
  t.deepEqual(
    plan.images?.map(({ title }) => title),
    [
      '[build 1/4] FROM docker.io/library/golang:3',
      '[stage-2 1/2] FROM docker.io/library/alpine:latest',
    ],
  );
  t.like(plan.steps[3]?.work, {
    sources: [{ kind: 'files', from: { kind: 'step', step: 2 }, pattern: 'app', unpack: false }],
    target: '/usr/bin/',
    mode: '755',
  });
  t.deepEqual(plan.result.files, { kind: 'step', step: 3 });
  t.deepEqual(plan.result.config, { Env: [PATH], Cmd: ['app'] });
});

test('planBuild() reports the source lines of an error', (t) => {
  const error = t.throws(() => planOf('FROM alpine\nBLAH x\n'), { instanceOf: BuildError });
  t.is(error?.message, 'dockerfile parse error on line 2: unknown instruction: BLAH');
  t.like(error?.source, { name: 'Dockerfile', firstLine: 2, lastLine: 2 });
});
