import test from 'ava';
import type { EngineDeps } from '../../../../agent/api/engine/deps.ts';
import { engineDispatch } from '../../../../agent/api/engine/dispatch.ts';
import { portRoutes } from '../../../../agent/api/engine/routes/ports.ts';
import { SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { FakeRuntime } from '../../../support/fake-host.ts';

const ID = 'a'.repeat(64);

/** Connects to a port whose server never closes the connection. */
async function joined(signal: AbortSignal) {
  const runtime = new FakeRuntime();
  runtime.add(containerConfig('', { id: ID }));
  const closed = Promise.withResolvers<void>();
  const linkToPort: EngineDeps['linkToPort'] = async () => ({
    async *output() {
      await closed.promise;
      yield* [];
    },
    write: async () => undefined,
    end: () => undefined,
    wait: () => closed.promise,
    close: closed.resolve,
  });
  const { reply } = await engineDispatch(portRoutes({ runtime, linkToPort }))({
    caller: SOCKET_CALLER,
    method: 'GET',
    target: `/containers/${ID}/ports/80`,
    headers: {},
    async *body() {
      yield* [];
    },
    signal,
    hold: () => undefined,
  });
  if (reply.kind !== 'hijack') throw new Error(JSON.stringify(reply));
  const client = {
    async *input() {
      yield* [];
    },
    write: async () => undefined,
  };
  return { run: () => reply.run(client), closed: closed.promise };
}

test('a client disconnect closes the forwarded connection to a server that stays open', async (t) => {
  const gone = new AbortController();
  const { run, closed } = await joined(gone.signal);
  const running = run();
  gone.abort();
  await t.notThrowsAsync(Promise.all([closed, running]));
});

test('a client that disconnects before forwarding starts leaks no connection', async (t) => {
  const gone = new AbortController();
  const { run, closed } = await joined(gone.signal);
  gone.abort();
  await run();
  await t.notThrowsAsync(closed);
});
