// Fails if product code matches the text of a message instead of reading its reason. See shared/reasons/README.md.
import { globSync, readFileSync } from 'node:fs';
import test from 'ava';

const ROOT = new URL('..', import.meta.url);
const CONVERTERS = /^shared\/(gen\/|migrations\/|reasons\/outside\.ts)/;

/** The files that take apart a message to rewrite or to locate it, with the number of places. */
const EXCEPTIONS: Readonly<Record<string, number>> = {
  // This translates crun's errors into those of runc.
  'agent/containers/runtime/start-errors.ts': 9,
  // These parse the output of one outside program or server.
  'agent/network/kernel/io/linux-kernel.ts': 1,
  'agent/network/proxy/haproxy/controller.ts': 1,
  'agent/network/proxy/haproxy/master.ts': 1,
  'agent/network/proxy/haproxy/runtime-api.ts': 1,
  'shared/backups/restic-output.ts': 1,
  'shared/backups/s3-responses.ts': 1,
  // This hides the warnings about services outside of a user's scope. Each begins with the name of its service.
  'manager/operations/releases/status.ts': 1,
  // These read the file, line or key with which an error of a user's input begins.
  'agent/api/engine/json/cron.ts': 1,
  'agent/settings/flags.ts': 1,
  'shared/project/compose/check.ts': 1,
  'shared/project/compose/load.ts': 1,
  'shared/project/edit/prepare-edit.ts': 1,
  'shared/project/edit/read-source.ts': 3,
  'web/views/new-service.ts': 1,
  // These only choose the advice or the prefix that is displayed with a message.
  'agent/containers/disk/monitor.ts': 2,
  'cli/git/text.ts': 1,
  'cli/project/hints.ts': 1,
  'shared/text/pattern.ts': 1,
  'shared/volumes/health.ts': 1,
};

/** A variable or field that holds a message. */
const MESSAGE = String.raw`(?:(?:[mM]essage|\b[eE]rr|\b[eE]rror|[rR]eason|[pP]roblem|[rR]efusal|\b[cC]ause|[oO]bstacle|\bwhy|\bText)\b|messageOf\([^()]*\))`;
/** Splitting a message into lines and replacing its white space or control characters do not depend on its words. */
const LAYOUT = String.raw`'\\n'|/\[?\\[spr]`;
const MATCH = new RegExp(
  [
    String.raw`${MESSAGE}(?: \?\? ''\))?\s*\??\.(?:includes|startsWith|endsWith|match|matchAll|search|indexOf|replace|replaceAll|split)\((?!${LAYOUT})`,
    String.raw`\.(?:test|exec)\(\s*(?:printable\()?[\w#?.]*${MESSAGE}(?![.\w])`,
    String.raw`${MESSAGE} [!=]== (?:'[^' ]* [^']*'|\x60)`,
    // These forms do not depend on the name of the variable.
    String.raw`\.(?:includes|startsWith|endsWith)\((?:\w+_TEXT\b|['\x60][^'\x60\n]*\b[a-z]+ [a-z]+\b)`,
    String.raw`/[^/\n]*\b[a-z]+ [a-z]+\b[^/\n]*/[a-z]*\.test\((?![\w#?.]*${MESSAGE}(?![.\w]))`,
    String.raw`\b(?:\w*[wW]arnings|[nN]otes|summary)\??\.(?:some|filter|find|findLast|every)\(\s*\((\w+)\) =>[^;]*?\b\1\.(?:includes|startsWith|endsWith|match|split)\(`,
    String.raw`\b(?:status\??\.message|Message|Err|\.err|[sS]topReason) [!=]== '[^']`,
  ].join('|'),
  'g',
);

const matchesIn = (source: string): number => source.match(MATCH)?.length ?? 0;

test('only the converters match messages', (t) => {
  const found = globSync('{agent,cli,manager,shared,web}/**/*.ts', { cwd: ROOT })
    .filter((file) => !CONVERTERS.test(file))
    .map((file) => [file, matchesIn(readFileSync(new URL(file, ROOT), 'utf8'))] as const)
    .filter(([, count]) => count > 0);
  t.deepEqual(
    Object.fromEntries(found),
    EXCEPTIONS,
    'read the reason with shared/reasons/read.ts, or add the error of an outside program to outside.ts',
  );
});

test('the check finds the usual forms of a match, and accepts other uses of a message', (t) => {
  for (const source of [
    "task.status?.err.startsWith('no suitable node')",
    "OCCUPIED.test(entry.task.status?.err ?? '')",
    '/^rollback completed: (.+)/.exec(message)',
    'stopReason?.endsWith(MOVES)',
    "messageOf(error)\n  .includes('busy')",
    "(UpdateStatus?.Message ?? '').split(WAITING)",
    "Message === 'stopping'",
    "move.problem !== 'h1 is down'",
    'Warnings?.includes(DRILL_TEXT)',
    "line.startsWith('waiting for')",
    '/^(image|proxy on) /.test(each)',
    'warnings.findLast((text) => text.startsWith(prefix))',
    'summary.filter((line) => !names.some((name) => line.includes(name)))',
  ])
    t.is(matchesIn(source), 1, source);
  for (const source of [
    "status.err === ''",
    "reason.code === 'exited'",
    "error.message.split('\\n')",
    'PATTERN.test(reason.constraint)',
  ])
    t.is(matchesIn(source), 0, source);
});
