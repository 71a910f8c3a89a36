import test from 'ava';

// Import by URL, because a static import would add the DOM types to all tests.
const { openShell } = await import(`${new URL('../../web/io/terminal.ts', import.meta.url)}`);

class FakeSocket extends EventTarget {
  static readonly OPEN = 1;
  static readonly made: FakeSocket[] = [];
  readyState = 0;
  isClosed = false;

  constructor() {
    super();
    FakeSocket.made.push(this);
  }

  close() {
    this.isClosed = true;
    this.dispatchEvent(new Event('error'));
    this.dispatchEvent(new Event('close'));
  }
}

const terminal = { rows: 24, cols: 80, write: () => undefined, onData: () => undefined };

test.serial('closing a terminal before its shell starts leaves no shell running', async (t) => {
  const stop = new AbortController();
  Object.assign(globalThis, {
    document: { baseURI: 'https://host/' },
    WebSocket: FakeSocket,
    fetch: async () => {
      stop.abort();
      return Response.json({ Id: 'e' });
    },
  });
  await t.throwsAsync(openShell('c', terminal, stop.signal));
  t.deepEqual(FakeSocket.made, []);
});

test.serial('closing a connected terminal terminates its shell', async (t) => {
  const stop = new AbortController();
  Object.assign(globalThis, {
    document: { baseURI: 'https://host/' },
    WebSocket: FakeSocket,
    fetch: async () => Response.json({ Id: 'e' }),
  });
  const opening = openShell('c', terminal, stop.signal);
  while (FakeSocket.made.length === 0) await new Promise((next) => setImmediate(next));
  stop.abort();
  await t.throwsAsync(opening);
  t.true(FakeSocket.made[0]?.isClosed);
});
