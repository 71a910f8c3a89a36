import test from 'ava';
import { BuildError } from '../../../../agent/builder/errors.ts';
import { parseDockerfile } from '../../../../agent/builder/language/dockerfile.ts';
import type { Instruction } from '../../../../agent/builder/language/instructions.ts';
import { dockerfileOf } from '../../../support/build-request.ts';

const instructionsOf = (text: string): readonly Instruction[] =>
  dockerfileOf(text).stages.flatMap(({ from, instructions }) => [from, ...instructions]);

/** Parses a single instruction by placing it after a FROM. */
const one = (text: string) => instructionsOf(`FROM a\n${text}`)[1];

// Each case has an instruction and the parsed fields to check.
const FORMS: readonly [text: string, expected: object][] = [
  ['run make  all', { kind: 'run', word: 'run', command: { kind: 'shell', text: 'make  all' } }],
  ['RUN ["a", "b c"]', { command: { kind: 'words', words: ['a', 'b c'] } }],
  ["RUN ['a']", { command: { kind: 'shell', text: "['a']" } }],
  ['RUN [ -f x ] && y', { command: { kind: 'shell', text: '[ -f x ] && y' } }],
  [
    'RUN --mount=type=tmpfs,target=/t --mount=target=. --network=none --security=insecure x',
    { mounts: ['type=tmpfs,target=/t', 'target=.'], network: 'none', isPrivileged: true },
  ],
  [
    'ENV A=1 B="two words" C=a\\ b',
    {
      pairs: [
        { name: 'A', value: '1' },
        { name: 'B', value: '"two words"' },
        { name: 'C', value: 'a\\ b' },
      ],
      isOldForm: false,
    },
  ],
  [
    'ENV NAME the  rest = all',
    { pairs: [{ name: 'NAME', value: 'the  rest = all' }], isOldForm: true },
  ],
  ['LABEL a.b=c', { kind: 'label', pairs: [{ name: 'a.b', value: 'c' }] }],
  [
    'ARG A B=1 C=',
    {
      args: [
        { name: 'A', value: undefined },
        { name: 'B', value: '1' },
        { name: 'C', value: '' },
      ],
    },
  ],
  [
    'COPY --from=x --chown=a:b --chmod=755 --link --parents --exclude=*.md --exclude=b a b c/',
    {
      sources: ['a', 'b'],
      target: 'c/',
      from: 'x',
      keepParents: true,
      flags: { owner: 'a:b', mode: '755', isLinked: true, exclude: ['*.md', 'b'] },
    },
  ],
  ['COPY ["with blank", "/to here/"]', { sources: ['with blank'], target: '/to here/' }],
  [
    'ADD --checksum=sha256:00 --unpack=false --keep-git-dir --link=false a b',
    {
      isAdd: true,
      checksum: 'sha256:00',
      unpack: false,
      keepGitDir: true,
      flags: { owner: '', mode: '', isLinked: false, exclude: [] },
    },
  ],
  ['COPY -- --from=x y', { sources: ['--from=x'], target: 'y' }],
  ['CMD', { command: { kind: 'shell', text: '' } }],
  ['ENTRYPOINT []', { command: { kind: 'words', words: [] } }],
  ['HEALTHCHECK NONE', { test: ['NONE'] }],
  [
    'HEALTHCHECK --interval=1m --timeout=500ms --start-period=0s --start-interval=1.5s --retries=3 CMD a b',
    {
      test: ['CMD-SHELL', 'a b'],
      times: { Interval: 60e9, Timeout: 5e8, StartInterval: 15e8, Retries: 3 },
    },
  ],
  ['HEALTHCHECK cmd ["a", "b"]', { test: ['CMD', 'a', 'b'] }],
  ['VOLUME ["/a b", "/c"]', { words: ['/a b', '/c'] }],
  ['VOLUME /a /b', { words: ['/a', '/b'] }],
  ['SHELL ["bash", "-c"]', { words: ['bash', '-c'] }],
  ['WORKDIR /a b', { kind: 'workdir', value: '/a b' }],
  ['ONBUILD COPY --from=x a b', { trigger: 'COPY --from=x a b' }],
  ['ONBUILD RUN <<E\nx\nE', { trigger: 'RUN <<E\nx\nE' }],
];

for (const [text, expected] of FORMS) {
  test(`parseDockerfile() reads ${text}`, (t) => {
    t.like(one(text), expected);
  });
}

const ERRORS: readonly [text: string, message: string][] = [
  ['BLAH x', 'unknown instruction: BLAH'],
  ['COPPY a b', 'unknown instruction: COPPY (did you mean COPY?)'],
  ['RUN', 'RUN requires at least one argument'],
  ['RUN --mounts=x y', 'unknown flag: --mounts (did you mean mount?)'],
  ['RUN --mount y', 'missing a value on flag: --mount'],
  ['RUN --network=x y', 'invalid network mode "x"'],
  ['RUN --security=x y', 'security "x" is not valid'],
  ['RUN ["a", 1]', 'when using JSON array syntax, arrays must be comprised of strings only'],
  [
    'COPY a',
    'COPY requires at least two arguments, but only one was provided. Destination could not be determined',
  ],
  ['COPY --from=a --from=b c d', 'duplicate flag specified: --from'],
  ['COPY --link=x a b', 'expecting boolean value for flag --link, not: x'],
  ['COPY a <<EOF\nEOF', 'COPY cannot accept a heredoc as a destination'],
  ['ENV A', 'ENV must have two arguments'],
  ['ENV A=1 B', 'Syntax error - can\'t find = in "B". Must be of the form: name=value'],
  ['LABEL =x', 'LABEL names can not be blank'],
  ['ARG', 'ARG requires at least one argument'],
  ['WORKDIR', 'WORKDIR requires exactly one argument'],
  ['SHELL bash -c', 'SHELL requires the arguments to be in JSON form'],
  ['SHELL []', 'SHELL requires at least one argument'],
  ['VOLUME [""]', 'VOLUME specified can not be an empty string'],
  ['HEALTHCHECK NONE x', 'HEALTHCHECK NONE takes no arguments'],
  ['HEALTHCHECK TCP 1', 'Unknown type "TCP" in HEALTHCHECK (try CMD)'],
  ['HEALTHCHECK CMD', 'Missing command after HEALTHCHECK CMD'],
  [
    'HEALTHCHECK --interval=x CMD y',
    'time: invalid duration "x" for --interval: use a unit, as in 30s',
  ],
  ['HEALTHCHECK --retries=-1 CMD y', '--retries cannot be negative (-1)'],
  ['ONBUILD ONBUILD RUN x', "Chaining ONBUILD via `ONBUILD ONBUILD` isn't allowed"],
  ['ONBUILD FROM x', "FROM isn't allowed as an ONBUILD trigger"],
  ['FROM a b', 'FROM requires either one or three arguments'],
  [
    'FROM a AS 1b',
    'invalid name for build stage: "1b", name can\'t start with a number or contain symbols',
  ],
  ['RUN <<EOF\nx', 'unterminated heredoc: missing closing delimiter "EOF"'],
];

for (const [text, message] of ERRORS) {
  test(`parseDockerfile() rejects ${text}`, (t) => {
    const error = t.throws(() => one(text), { instanceOf: BuildError });
    t.is(error?.message, `dockerfile parse error on line 2: ${message}`);
    t.is(error?.code, 'invalid-argument');
    t.is(error?.source.firstLine, 2);
  });
}

test('parseDockerfile() rejects files without a stage', (t) => {
  t.throws(() => dockerfileOf('# nothing\n\n'), { message: 'file with no instructions' });
  t.throws(() => dockerfileOf('ARG A\n'), { message: 'dockerfile contains no stages to build' });
  t.throws(() => dockerfileOf('RUN x\nFROM a\n'), {
    message: /^no build stage in current context/,
  });
});

test('parseDockerfile() joins continued lines, without comments and empty lines between them', (t) => {
  const text = `FROM a
RUN one \\
  # a comment \\

    # another
  two \\ \t
&& three
  # not continued \\
RUN "four \\\\"
RUN five \\`;
  const [, first, second, third] = instructionsOf(text);
  t.like(first, { text: 'RUN one   two && three', firstLine: 2, lastLine: 7 });
  t.like(second, { text: 'RUN "four \\\\"', firstLine: 9, comments: ['not continued \\'] });
  t.like(third, { text: 'RUN five', firstLine: 10 });
});

test('parseDockerfile() reads directives at the top only', (t) => {
  const file = dockerfileOf(
    '# Syntax = docker/dockerfile:1\n# escape=`\n#check=skip=all\n\n# escape=\\\nFROM a\nRUN a `\n b\\\n',
  );
  t.like(file, { syntax: 'docker/dockerfile:1', escapeChar: '`', check: 'skip=all' });
  t.is(file.stages[0]?.instructions[0]?.text, 'RUN a  b\\');
  t.is(dockerfileOf('# a comment\n# escape=`\nFROM a').escapeChar, '\\');
  t.is(dockerfileOf('#!/usr/bin/env x\n# escape=`\nFROM a').escapeChar, '`');
  t.throws(() => dockerfileOf('# escape=x\nFROM a'), {
    message: "dockerfile parse error on line 1: invalid escape token 'x' does not match ` or \\",
  });
  t.throws(() => dockerfileOf('# escape=`\n# escape=`\nFROM a'), {
    message: 'dockerfile parse error on line 2: only one escape parser directive can be used',
  });
});

test('parseDockerfile() reads multiple, quoted and tab-stripped heredocs', (t) => {
  const [, copy, run, shift] = instructionsOf(
    `FROM a
COPY <<one <<-"two" /x/
# no comment \\
FROM b
one
\t\ttabs
\ttwo
RUN cat 3<<'E O F'; echo "<<no" <<<here
x
E O F
RUN echo $((1 << 2)) # <<EOF`.replace(' # <<EOF', ''),
  );
  t.like(copy, {
    sources: [],
    target: '/x/',
    firstLine: 2,
    lastLine: 7,
    texts: [
      { name: 'one', content: '# no comment \\\nFROM b\n', isLiteral: false, stripsTabs: false },
      { name: 'two', content: '\t\ttabs\n', isLiteral: true, stripsTabs: true },
    ],
  });
  t.like(run, { heredocs: [{ name: 'E O F', content: 'x\n' }], lastLine: 10 });
  t.like(shift, { heredocs: [], firstLine: 11 });
});

test('parseDockerfile() reads files in the formats that editors save', (t) => {
  const text = 'FROM a\r\nRUN one \\\r\n  two\r\n';
  const bytes = (encoding: BufferEncoding, mark = '') => Buffer.from(mark + text, encoding);
  for (const content of [bytes('utf8'), bytes('utf8', '\uFEFF'), bytes('utf16le', '\uFEFF')]) {
    const file = parseDockerfile({ name: 'x', content });
    t.is(file.stages[0]?.instructions[0]?.text, 'RUN one   two');
  }
});

test('parseDockerfile() accepts control characters, and names a file that is not UTF-8', (t) => {
  const content = Buffer.from('FROM a\nRUN printf "\u001b[1m"\n');
  t.is(parseDockerfile({ name: 'x', content }).stages.length, 1);
  t.throws(() => parseDockerfile({ name: 'x', content: Buffer.from('# é\nFROM a', 'latin1') }), {
    instanceOf: BuildError,
    message: /^cannot read x: the file is not UTF-8 text/,
  });
});
