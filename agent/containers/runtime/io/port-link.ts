import { ShoalError } from '../../../../shared/errors.ts';
import { startProcess } from '../../../../shared/io/run-program.ts';
import { waitForDrain } from '../streams/io/writable.ts';
import type { PortLink } from '../types.ts';

/** Connection timeout. A server that takes longer to accept a loopback connection is assumed to hang. */
const CONNECT_TIMEOUT_MS = 10_000;

/**
 * Connects to a loopback port in the network namespace of `pid`. Node cannot enter a namespace, so each connection uses
 * a small child process (`native/port-link.c`). Throws `failed-precondition` if nothing listens on the port.
 */
export async function linkToPort(program: string, pid: number, port: number): Promise<PortLink> {
  const argv = [`/proc/${pid}/ns/net`, String(port)];
  const child = startProcess(program, argv, { stdio: ['pipe', 'pipe', 'pipe'], env: {} });
  const { stdin, stdout, stderr } = child;
  const errorOutput = { text: '' };
  stderr.on('data', (part) => {
    errorOutput.text += part;
  });
  stdin.on('error', () => undefined); // The end of the child's stdout already signals that the connection is closed.
  const late = setTimeout(() => {
    errorOutput.text = `no response within ${CONNECT_TIMEOUT_MS / 1_000} seconds`;
    child.kill('SIGKILL');
  }, CONNECT_TIMEOUT_MS);
  const exited = new Promise<void>((resolve) => child.once('exit', () => resolve()));
  const connected = Promise.withResolvers<void>();
  child.once('error', (cause) =>
    connected.reject(
      new ShoalError('internal', `cannot run ${program}: ${cause.message}`, { cause }),
    ),
  );
  child.once('close', () =>
    connected.reject(
      new ShoalError('failed-precondition', `cannot connect to port ${port}: ${errorOutput.text}`),
    ),
  );
  stdout.once('readable', () => {
    if (stdout.read(1) !== null) connected.resolve();
  });
  try {
    await connected.promise;
  } finally {
    clearTimeout(late);
  }
  return {
    output: () => stdout,
    write: async (data) => {
      if (!stdin.destroyed && !stdin.write(data)) await waitForDrain(stdin);
    },
    end: () => void stdin.end(),
    wait: () => exited,
    close: () => {
      stdin.destroy();
      stdout.destroy();
      child.kill(); // The child process may be blocked writing to a server that does not read.
    },
  };
}
