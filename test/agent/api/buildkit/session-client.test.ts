import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ServerDuplexStream, ServerUnaryCall, sendUnaryData } from '@grpc/grpc-js';
import test from 'ava';
import { SessionClient } from '../../../../agent/api/buildkit/io/session-client.ts';
import { SessionConnection } from '../../../../agent/api/buildkit/io/session-connection.ts';
import { Sessions } from '../../../../agent/api/buildkit/sessions.ts';
import { EngineServer } from '../../../../agent/api/engine/io/server.ts';
import {
  CredentialsRequest,
  CredentialsResponse,
  GetSecretRequest,
  GetSecretResponse,
} from '../../../../shared/gen/buildkit/session.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { silentLog } from '../../../../shared/log.ts';
import { BuildClient, type OfferedService } from '../../../support/build-client.ts';

const never = new AbortController().signal;
const bytes = (value: Buffer) => value;

function method(path: string, isStream = false) {
  return {
    path,
    requestStream: isStream,
    responseStream: isStream,
    requestSerialize: bytes,
    requestDeserialize: bytes,
    responseSerialize: bytes,
    responseDeserialize: bytes,
  };
}

type Unary = (call: ServerUnaryCall<Buffer, Buffer>, done: sendUnaryData<Buffer>) => void;

/** Returns the services of a client with one secret, one registry login and an SSH agent that echoes its input. */
function services(): OfferedService[] {
  const secret: Unary = ({ request }, done) => {
    const { id } = GetSecretRequest.decode(request);
    if (id !== 'token') done({ code: 5, details: `secret ${id} not found` });
    else
      done(null, Buffer.from(GetSecretResponse.encode({ data: Buffer.from('s3cret') }).finish()));
  };
  const credentials: Unary = ({ request }, done) => {
    const isHub = CredentialsRequest.decode(request).host === 'registry-1.docker.io';
    const answer = isHub ? { username: 'me', secret: 'pw' } : { username: '', secret: '' };
    done(null, Buffer.from(CredentialsResponse.encode(answer).finish()));
  };
  const check: Unary = (_call, done) => done(null, Buffer.alloc(0));
  const forward = (call: ServerDuplexStream<Buffer, Buffer>) => {
    call.on('data', (message: Buffer) => call.write(message));
    call.once('end', () => call.end());
  };
  const ssh = '/moby.sshforward.v1.SSH/';
  return [
    [{ secret: method('/moby.buildkit.secrets.v1.Secrets/GetSecret') }, { secret }],
    [{ credentials: method('/moby.filesync.v1.Auth/Credentials') }, { credentials }],
    [
      { check: method(`${ssh}CheckAgent`), forward: method(`${ssh}ForwardAgent`, true) },
      { check, forward },
    ],
  ];
}

test("a build can use its client's secrets, registry logins and SSH agent until it ends", async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'shoal-client-'));
  const socketPath = join(folder, 'docker.sock');
  const sessions = new Sessions(systemClock);
  const server = new EngineServer(async () => ({ reply: { kind: 'empty', status: 200 } }), {
    socketPath,
    log: silentLog,
    http2: {
      serves: () => true,
      close: async () => undefined,
      accept: (_path, headers, socket) => sessions.add(new SessionConnection(headers, socket)),
    },
  });
  await server.listen();
  const opened = await BuildClient.open(socketPath, 's', services());
  t.teardown(async () => {
    opened.close();
    await server.close();
    await rm(folder, { recursive: true });
  });
  const sockets = join(folder, 'build');
  const session = await sessions.wait('s', never);
  const client = new SessionClient(session, { folder: sockets, log: silentLog });

  t.is(Buffer.from((await client.secret('token', never)) ?? []).toString(), 's3cret');
  t.is(await client.secret('other', never), undefined);
  t.deepEqual(await client.credentials('docker.io', never), {
    username: 'me',
    password: 'pw',
    identityToken: '',
  });
  t.is(await client.credentials('registry.example', never), undefined);

  const path = (await client.sshSocket('', never)) ?? '';
  t.is(await client.sshSocket('default', never), path);
  const agent = connect(path);
  agent.end('hello agent');
  let heard = '';
  for await (const chunk of agent) heard += chunk;
  t.is(heard, 'hello agent');

  await client.close();
  t.deepEqual(await readdir(sockets), []);
});
