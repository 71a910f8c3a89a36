import { h } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { openShell } from '../io/terminal.ts';

type Props = Readonly<{ containerId: string }>;

/** A shell in a task on any node, or in a standalone container on the host that serves the page. */
export function Terminal({ containerId }: Props) {
  const box = useRef<HTMLDivElement>(null);
  const [problem, setProblem] = useState('');
  const [round, setRound] = useState(0);
  const [isOver, setOver] = useState(false);
  useEffect(() => {
    const stop = new AbortController();
    setOver(false);
    setProblem('');
    const element = box.current;
    if (element === null) return;
    run(element, containerId, stop.signal).then(
      (code) => {
        if (stop.signal.aborted) return;
        setProblem(
          code === undefined ? 'The connection was lost' : `The shell exited with code ${code}`,
        );
        setOver(true);
      },
      (error: unknown) => {
        if (stop.signal.aborted) return;
        setProblem(error instanceof Error ? error.message : String(error));
        setOver(true);
      },
    );
    return () => stop.abort();
  }, [containerId, round]);
  return h(
    'div',
    { class: 'terminal' },
    isOver &&
      h(
        'p',
        { class: 'problem', role: 'alert' },
        `${problem}. `,
        h('button', { onClick: () => setRound(round + 1) }, 'Reconnect'),
      ),
    h('div', { class: 'screen', ref: box }),
  );
}

async function run(
  element: HTMLElement,
  containerId: string,
  signal: AbortSignal,
): Promise<number | undefined> {
  // Load xterm.js on demand, because it is larger than the rest of the dashboard.
  const [{ Terminal: Xterm }, { FitAddon }] = await Promise.all([
    import('@xterm/xterm'),
    import('@xterm/addon-fit'),
  ]);
  if (signal.aborted) return undefined;
  const terminal = new Xterm({
    cursorBlink: true,
    fontFamily: 'ui-monospace, monospace',
    fontSize: 13,
    theme: { background: '#10161a', foreground: '#e2eaec', cursor: '#3cc0c4' },
  });
  const fit = new FitAddon();
  terminal.loadAddon(fit);
  withNonce(() => terminal.open(element));
  signal.addEventListener('abort', () => terminal.dispose());
  fit.fit();
  const shell = await openShell(containerId, terminal, signal);
  terminal.focus();
  terminal.onResize(({ cols, rows }) => shell.resize(cols, rows));
  const observer = new ResizeObserver(() => fit.fit());
  observer.observe(element);
  signal.addEventListener('abort', () => observer.disconnect());
  return shell.ended;
}

/**
 * Runs `open` and adds the page's nonce to the style elements that xterm.js creates. The Content Security Policy blocks
 * styles without the nonce.
 */
function withNonce(open: () => void): void {
  const nonce = document.querySelector<HTMLScriptElement>('script[nonce]')?.nonce;
  const create = document.createElement;
  document.createElement = ((...args: Parameters<typeof create>) => {
    const created = create.apply(document, args);
    if (created instanceof HTMLStyleElement && nonce) created.nonce = nonce;
    return created;
  }) as typeof create;
  try {
    open();
  } finally {
    document.createElement = create;
  }
}
