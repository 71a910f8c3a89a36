// Makes the calls of a build in the same order as buildx, on one plain HTTP/2 connection.
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Client, credentials, Metadata, type ServiceError } from '@grpc/grpc-js';
import test from 'ava';
import { BuildError } from '../../../../agent/builder/errors.ts';
import {
  type BuildHistoryEvent,
  BuildHistoryRequest,
  ControlClient,
  SolveRequest,
  type StatusResponse,
} from '../../../../shared/gen/buildkit/control.ts';
import {
  SolveRequest as FrontendRequest,
  LLBBridgeClient,
} from '../../../../shared/gen/buildkit/gateway.ts';
import { ContentClient, type ReadResponse } from '../../../../shared/gen/containerd/content.ts';
import { BuildClient } from '../../../support/build-client.ts';
import { EngineHost } from '../../../support/engine-host.ts';
import { BUILT_ID } from '../../../support/fake-builder.ts';
import { FileSender } from '../../../support/file-sender.ts';

let host: EngineHost;
let session: BuildClient;
let control: ControlClient;
let bridge: LLBBridgeClient;

test.before(async () => {
  host = await EngineHost.start();
  const folder = join(host.folder, 'app');
  mkdirSync(folder);
  writeFileSync(join(folder, 'Dockerfile'), 'FROM scratch\nRUN no\n');
  session = await BuildClient.open(host.socketPath, 's', [new FileSender(folder).service]);
  const target = [`unix://${host.socketPath}`, credentials.createInsecure()] as const;
  control = new ControlClient(...target);
  bridge = new LLBBridgeClient(...target);
});
test.after.always(async () => {
  for (const each of [control, bridge] as Client[]) each.close();
  session.close();
  await host.close();
});

/** Makes one unary call for the build `ref` and returns its response. */
function ask<Res>(
  call: (metadata: Metadata, done: (error: ServiceError | null, response: Res) => void) => unknown,
  ref = '',
): Promise<Res> {
  const metadata = new Metadata();
  metadata.set('buildkit-controlapi-buildid', ref);
  return new Promise((resolve, reject) => {
    call(metadata, (error, response) => (error === null ? resolve(response) : reject(error)));
  });
}

const start = (ref: string, exporters: SolveRequest['exporters'] = []) =>
  ask<{ exporterResponse: Record<string, string> }>((metadata, done) =>
    control.solve(SolveRequest.fromPartial({ ref, session: 's', exporters }), metadata, done),
  );
const build = (ref: string, more: Partial<FrontendRequest> = {}) => {
  const request = FrontendRequest.fromPartial({
    frontend: 'dockerfile.v0',
    allowResultReturn: true,
    allowResultArrayRef: true,
    ...more,
  });
  return ask<{ result?: FrontendResult }>(
    (metadata, done) => bridge.solve(request, metadata, done),
    ref,
  );
};
type FrontendResult = Parameters<typeof release>[1];
const release = (ref: string, result: Parameters<typeof bridge.return>[0]['result']) =>
  ask((metadata, done) => bridge.return({ result, error: undefined }, metadata, done), ref);

test.serial(
  'a client can start a build, watch its progress, return its result and store the image',
  async (t) => {
    host.builder.work = async ({ context }, onEvent, signal) => {
      await context?.directory(['.'], signal);
      onEvent({ kind: 'warning', vertex: '', message: 'careful' });
    };
    // Send the calls that refer to the build before the call that starts it.
    const watched: StatusResponse[] = [];
    const status = control.status({ ref: 'one' });
    status.on('data', (response) => watched.push(response));
    const ended = new Promise((resolve) => status.once('end', resolve));
    const built = build('one');
    const done = start('one', [{ type: 'moby', attrs: { name: 'a:1,b:2' } }]);
    await release('one', (await built).result);
    t.deepEqual((await done).exporterResponse, {
      'containerimage.digest': BUILT_ID,
      'containerimage.config.digest': BUILT_ID,
      'image.name': 'a:1,b:2',
    });
    await ended;
    const names = new Set(watched.flatMap(({ vertexes }) => vertexes.map(({ name }) => name)));
    t.true(names.has('[internal] load build definition from Dockerfile'));
    t.true(names.has('[internal] load build context'));
    t.deepEqual(host.builder.stored.at(-1), ['a:1', 'b:2']);
    t.is(host.builder.open, 0);
  },
);

test.serial('the history lists the build and omits sessions that built nothing', async (t) => {
  const request = BuildHistoryRequest.fromPartial({ earlyExit: true, ref: 'one' });
  const call = control.listenBuildHistory(request);
  const told = once(call, 'metadata');
  const [event] = await Array.fromAsync<BuildHistoryEvent>(call);
  const [headers] = (await told) as [Metadata];
  t.regex(String(headers.get('buildkit-current-timestamp')[0]), /^\d{4}-/);
  const { logs, exporterResponse } = event?.record ?? {};
  t.is(exporterResponse?.['image.name'], 'a:1,b:2');
  const content = new ContentClient(`unix://${host.socketPath}`, credentials.createInsecure());
  t.teardown(() => content.close());
  const digest = logs?.digest ?? '';
  const parts = await Array.fromAsync<ReadResponse>(content.read({ digest, offset: 4, size: 0 }));
  t.is(Buffer.concat(parts.map(({ data }) => data)).length, (logs?.size ?? 0) - 4);
  const status = await Array.fromAsync<StatusResponse>(control.status({ ref: 'one' }));
  t.true(status.some(({ vertexes }) => vertexes.length > 0));
});

test.serial('a multi-platform build has one result per platform and a single image', async (t) => {
  const platforms: string[] = [];
  host.builder.work = async ({ platform }) => void platforms.push(platform);
  const stored = host.builder.stored.length;
  // The docker exporter rejects several platforms, which shows that the results were joined.
  const done = start('both', [{ type: 'docker', attrs: {} }]);
  done.catch(() => undefined);
  const { result } = await build('both', {
    frontendOpt: { platform: 'linux/arm64,linux/amd64' },
  });
  t.deepEqual(platforms.toSorted(), ['linux/amd64', 'linux/arm64']);
  const refs = result?.result?.$case === 'refs' ? result.result.value.refs : {};
  t.deepEqual(Object.keys(refs).toSorted(), ['linux/amd64', 'linux/arm64']);
  const reversed = Object.fromEntries(Object.entries(refs).reverse());
  await release('both', { result: { $case: 'refs', value: { refs: reversed } }, metadata: {} });
  await t.throwsAsync(done, { message: /multiple platforms with output type=docker/ });
  t.is(host.builder.stored.length, stored);
  t.is(host.builder.open, 0);
});

test.serial('a build can use the result of another build', async (t) => {
  host.builder.work = async () => undefined;
  const [parent, child] = [start('parent'), start('child')];
  const { result } = await build('parent');
  const definition = result?.result?.$case === 'ref' ? result.result.value.definition : undefined;
  const next = await build('child', {
    frontendOpt: { 'context:base': 'input:base' },
    frontendInputs: definition === undefined ? {} : { base: definition },
  });
  t.is(host.builder.requests.at(-1)?.namedContexts.get('base')?.kind, 'built');
  await Promise.all([release('parent', result), release('child', next.result)]);
  await Promise.all([parent, child]);
  t.is(host.builder.open, 0);
});

test.serial(
  'a failure includes its source lines in the error details, and returning it ends the build',
  async (t) => {
    host.builder.work = async () => {
      const source = { name: 'Dockerfile', content: 'FROM x', firstLine: 1, lastLine: 1 };
      throw new BuildError('invalid-argument', 'no x', { source });
    };
    const done = start('bad');
    done.catch(() => undefined);
    const failure = await t.throwsAsync<ServiceError>(build('bad'), { message: /no x/ });
    const details = String(failure?.metadata.get('grpc-status-details-bin')[0]);
    t.regex(details, /errdefs\.Source\+json/);
    const error = { code: 3, message: 'no x', details: [] };
    await ask((metadata, end) => bridge.return({ result: undefined, error }, metadata, end), 'bad');
    await t.throwsAsync(done, { message: '2 UNKNOWN: no x' });
  },
);

test.serial('a build stops when its client cancels it', async (t) => {
  const stopped = Promise.withResolvers<void>();
  const begun = Promise.withResolvers<void>();
  host.builder.work = (_request, _onEvent, signal) => {
    begun.resolve();
    return new Promise((_, reject) => {
      signal.addEventListener('abort', () => {
        stopped.resolve();
        reject(signal.reason);
      });
    });
  };
  const call = control.solve(
    SolveRequest.fromPartial({ ref: 'long', session: 's' }),
    () => undefined,
  );
  const built = t.throwsAsync(build('long'), { message: /cancelled/ });
  await begun.promise;
  call.cancel();
  await stopped.promise;
  await built;
});
