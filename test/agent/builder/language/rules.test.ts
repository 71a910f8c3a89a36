import test from 'ava';
import { BuildError } from '../../../../agent/builder/errors.ts';
import type { Plan, RunMount, Step } from '../../../../agent/builder/plan-types.ts';
import { planOf } from '../../../support/build-request.ts';

// Each test checks one rule of Dockerfile semantics, as Docker's builders implement it.

const works = (plan: Plan) => plan.steps.map(({ work }) => work);
const work = <Kind extends Step['work']['kind']>(plan: Plan, kind: Kind) =>
  works(plan).filter((each): each is Extract<Step['work'], { kind: Kind }> => each.kind === kind);
const runs = (text: string, given?: Parameters<typeof planOf>[1]) =>
  work(planOf(text, given), 'run');
const copies = (text: string) => work(planOf(text), 'copy');
const envOf = (text: string, given?: Parameters<typeof planOf>[1]) =>
  runs(text, given)
    .at(-1)
    ?.env.filter((entry) => !entry.startsWith('PATH='));
const historyOf = (text: string, given?: Parameters<typeof planOf>[1]) =>
  planOf(text, given).result.history.map(({ createdBy }) => createdBy);

// biome-ignore-start lint/suspicious/noTemplateCurlyInString: this is the language under test
test('all assignments in one ENV see the values from before the instruction', (t) => {
  const { config } = planOf('FROM a\nENV abc=hello\nENV abc=bye def=$abc\nENV ghi=$abc').result;
  t.deepEqual(config.Env?.slice(1), ['abc=bye', 'def=hello', 'ghi=bye']);
});

test('the builder expands variables, except in RUN, CMD and ENTRYPOINT', (t) => {
  const plan = planOf(`FROM a
ARG V=1
ENV E=$V L\${V}="a b"
LABEL l$V=$V
WORKDIR /w$V
USER u$V
EXPOSE $V-3 5\${V}/UDP
VOLUME /v$V
STOPSIGNAL SIG\${NONE:-TERM}
COPY --chown=$V --chmod=\${V}00 f$V t$V/
RUN echo $V
CMD echo $V
ENTRYPOINT ["$V"]
HEALTHCHECK CMD $V`);
  t.like(plan.result.config, {
    Env: ['PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin', 'E=1', 'L1=a b'],
    Labels: { l1: '1' },
    WorkingDir: '/w1',
    User: 'u1',
    ExposedPorts: { '1/tcp': {}, '2/tcp': {}, '3/tcp': {}, '51/udp': {} },
    Volumes: { '/v1': {} },
    StopSignal: 'SIGTERM',
    Cmd: ['/bin/sh', '-c', 'echo $V'],
    Entrypoint: ['$V'],
    Healthcheck: { Test: ['CMD-SHELL', '$V'] },
  });
  t.like(work(plan, 'copy')[0], { owner: '1', mode: '100', target: '/w1/t1/' });
  t.deepEqual(work(plan, 'run')[0]?.args, ['/bin/sh', '-c', 'echo $V']);
});

test('an ARG before FROM applies only to FROM until a stage redeclares it', (t) => {
  const text = 'ARG V=1 W=$V\nFROM a:$V\nRUN x\nARG V\nARG W=own\nRUN y';
  t.deepEqual(planOf(text).result.base, { reference: 'a:1', platform: 'linux/amd64' });
  t.deepEqual(
    runs(text).map(({ env }) => env.slice(1)),
    [[], ['V=1', 'W=own']],
  );
  const given = { args: { V: '2', W: null } };
  t.deepEqual(planOf(text, given).result.base?.reference, 'a:2');
  t.deepEqual(envOf(text, given), ['V=2', 'W=own']);
});

test('a stage inherits the ARGs of its base stage, and an ENV of the same name overrides them', (t) => {
  const text = 'FROM a AS b\nARG V=1 E=2\nENV E=3\nFROM b\nRUN x';
  t.deepEqual(envOf(text, { args: { E: '4' } }), ['V=1', 'E=3']);
});

test('an ARG is visible to RUN but is not stored in the image', (t) => {
  const { config } = planOf('FROM a\nARG V=1\nRUN x').result;
  t.is(config.Env?.length, 1);
});

test('proxy arguments reach RUN outside the cache key, and platform arguments need an ARG', (t) => {
  const args = { http_proxy: 'http://p', NO_PROXY: 'x', all_proxy: null };
  const [first, second] = runs('FROM a\nRUN x\nARG TARGETARCH TARGETPLATFORM no_proxy\nRUN y', {
    args,
  });
  t.deepEqual(first?.uncountedEnv, [
    'http_proxy=http://p',
    'HTTP_PROXY=http://p',
    'no_proxy=x',
    'NO_PROXY=x',
  ]);
  t.is(first?.env.length, 1);
  t.deepEqual(second?.env.slice(1), ['TARGETARCH=amd64', 'TARGETPLATFORM=linux/amd64']);
});

test('RUN passes the shell form to SHELL and runs the exec form directly', (t) => {
  const text = 'FROM a\nSHELL ["bash", "-ec"]\nRUN a && b\nRUN ["a", "b"]\nCMD c';
  t.deepEqual(
    runs(text).map(({ args }) => args),
    [
      ['bash', '-ec', 'a && b'],
      ['a', 'b'],
    ],
  );
  t.like(planOf(text).result.config, { Shell: ['bash', '-ec'], Cmd: ['bash', '-ec', 'c'] });
});

test('a RUN heredoc runs as a script, as a file with a shebang, or as shell input', (t) => {
  const text = `FROM a
RUN <<-EOF
\ta
\tb $X
EOF
RUN <<EOF
#!/usr/bin/env python
x
EOF
RUN <<'EOF' bash && cat <<TWO
a
EOF
b
TWO`;
  const [plain, script, shell] = runs(text);
  t.is(plain?.args[2], 'a\nb $X\n');
  t.like(script, {
    args: ['/bin/sh', '-c', '/dev/pipes/EOF'],
    scripts: [{ path: '/dev/pipes/EOF', content: '#!/usr/bin/env python\nx\n' }],
  });
  t.is(shell?.args[2], "<<'EOF' bash && cat <<TWO\na\nEOF\nb\nTWO");
  t.deepEqual(
    planOf(text).steps.map(({ title }) => title),
    [
      '[2/4] RUN <<-EOF (a...)',
      '[3/4] RUN <<EOF (#!/usr/bin/env python...)',
      "[4/4] RUN <<'EOF' bash && cat <<TWO",
    ],
  );
});

test('RUN applies the network, security mode, user and working directory', (t) => {
  const text =
    'FROM a\nUSER u:g\nWORKDIR w\nRUN --network=none --security=insecure x\nRUN --network=default y';
  t.like(runs(text)[0], { network: 'none', isPrivileged: true, user: 'u:g', workingDir: '/w' });
  t.like(runs(text)[1], { network: '', isPrivileged: false });
});

const OWNER = { uid: 0, gid: 0 };
const CONTEXT = { kind: 'context', name: '' } as const;
const MOUNTS: readonly [text: string, expected: RunMount][] = [
  ['target=x', { kind: 'bind', from: CONTEXT, source: '.', target: '/w/x', isWritable: false }],
  [
    'type=bind,src=/../a/,dst=/x,rw',
    { kind: 'bind', from: CONTEXT, source: 'a', target: '/x', isWritable: true },
  ],
  ['type=bind', { kind: 'bind', from: CONTEXT, source: '.', target: '/w', isWritable: false }],
  [
    'from=b,target=/x',
    { kind: 'bind', from: { kind: 'step', step: 0 }, source: '.', target: '/x', isWritable: false },
  ],
  [
    'type=cache,target=/c/',
    {
      kind: 'cache',
      id: '/c',
      target: '/c',
      sharing: 'shared',
      isReadOnly: false,
      source: '.',
      mode: 0o755,
      ...OWNER,
    },
  ],
  [
    'type=cache,id=i$V,target=/c,sharing=locked,mode=0700,uid=1,gid=2,ro,from=img,source=s',
    {
      kind: 'cache',
      id: 'i1',
      target: '/c',
      sharing: 'locked',
      isReadOnly: true,
      from: { kind: 'image', reference: 'img', platform: 'linux/amd64' },
      source: 's',
      mode: 0o700,
      uid: 1,
      gid: 2,
    },
  ],
  ['type=tmpfs,target=/t,size=1.5m', { kind: 'tmpfs', target: '/t', sizeBytes: 1.5 * 1024 ** 2 }],
  [
    'type=secret,id=s',
    { kind: 'secret', id: 's', target: '/run/secrets/s', isRequired: false, mode: 0o400, ...OWNER },
  ],
  [
    'type=secret,target=/a/b',
    { kind: 'secret', id: 'b', target: '/a/b', isRequired: false, mode: 0o400, ...OWNER },
  ],
  [
    'type=secret,id=s,env=S,required',
    { kind: 'secret', id: 's', env: 'S', isRequired: true, mode: 0o400, ...OWNER },
  ],
  [
    'type=ssh',
    {
      kind: 'ssh',
      id: 'default',
      target: '/run/buildkit/ssh_agent.0',
      isRequired: false,
      mode: 0o600,
      ...OWNER,
    },
  ],
];

for (const [text, expected] of MOUNTS) {
  test(`planBuild() parses RUN --mount=${text}`, (t) => {
    const file = `FROM x AS b\nRUN x\nFROM a\nARG V=1\nWORKDIR /w\nRUN --mount=${text} x`;
    t.deepEqual(runs(file).at(-1)?.mounts, [expected]);
  });
}

test('COPY sources are relative to the context root, and the target to WORKDIR', (t) => {
  const [one, several, up] = copies(
    'FROM a\nWORKDIR /w\nCOPY ./a/../b/ c\nCOPY /a b* .\nADD --unpack=false ../x ..\n',
  );
  t.like(one, { target: '/w/c', sources: [{ pattern: 'b', unpack: false }] });
  t.like(several, { target: '/w/', sources: [{ pattern: 'a' }, { pattern: 'b*' }] });
  t.like(up, { target: '/', sources: [{ pattern: 'x', unpack: false }] });
});

test('COPY of several files targets a directory, even without a trailing slash', (t) => {
  t.is(copies('FROM a\nCOPY a b /x')[0]?.target, '/x/');
});

test('a COPY heredoc becomes a file, with variables expanded unless its delimiter is quoted', (t) => {
  const [copy] = copies('FROM a\nARG V=1\nCOPY <<a <<"b" /x/\n\'$V\' \\$V\na\n$V\nb\n');
  t.deepEqual(copy?.sources, [
    { kind: 'text', name: 'a', content: "'1' $V\n" },
    { kind: 'text', name: 'b', content: '$V\n' },
  ]);
});

test('COPY --parents keeps the path after /./', (t) => {
  const [copy] = copies('FROM a\nCOPY --parents x/y/./z/*.txt a/b /t/');
  t.like(copy, {
    keepParents: true,
    sources: [{ pattern: 'x/y/z/*.txt', parentsBelow: 'x/y' }, { pattern: 'a/b' }],
  });
});

test('ADD unpacks local archives and recognizes URLs and Git repositories', (t) => {
  const [local, url, git] = copies(`FROM a
ADD a.tar /x
ADD --checksum=sha256:0a --unpack http://h/a.tar /x
ADD --keep-git-dir git@h:r.git#main:sub /x`);
  t.like(local?.sources[0], { kind: 'files', unpack: true });
  t.deepEqual(url?.sources, [
    { kind: 'url', url: 'http://h/a.tar', checksum: 'sha256:0a', unpack: true },
  ]);
  t.deepEqual(git?.sources, [
    { kind: 'git', url: 'git@h:r.git#main:sub', keepGitDir: true, checksum: '' },
  ]);
});

test('relative WORKDIRs accumulate, and each creates a directory owned by USER', (t) => {
  const plan = planOf('FROM a\nUSER u\nWORKDIR /a\nWORKDIR b/../c/\nWORKDIR /', {}, {});
  t.deepEqual(works(plan), [
    { kind: 'folder', path: '/a', user: 'u' },
    { kind: 'folder', path: '/a/c', user: 'u' },
  ]);
  t.is(plan.result.config.WorkingDir, '/');
});

test("ENTRYPOINT clears the base image's CMD but keeps a CMD from the same stage", (t) => {
  const images = { a: { config: { Cmd: ['old'], Env: ['PATH=/x'] } } };
  t.deepEqual(planOf('FROM a\nENTRYPOINT ["e"]', {}, images).result.config, {
    Env: ['PATH=/x'],
    Entrypoint: ['e'],
  });
  const kept = planOf('FROM a\nCMD ["new"]\nENTRYPOINT ["e"]', {}, images).result.config;
  t.deepEqual(kept.Cmd, ['new']);
});

test('labels from the build request are applied after LABEL instructions', (t) => {
  const labels = { b: 'request' };
  t.deepEqual(planOf('FROM a\nLABEL b=file a=1', { labels }).result.config.Labels, {
    b: 'request',
    a: '1',
  });
});

test('image history entries match those of BuildKit', (t) => {
  const text = `FROM a
MAINTAINER me
ARG A B=2
ENV C=3 D="4 5"
RUN make
RUN ["make", "all"]
COPY --link --chown=u --chmod=644 a b c/
ADD <<X /x
X
WORKDIR /w
WORKDIR /
CMD ["a b", "c"]
EXPOSE 80 53/udp
VOLUME /v
HEALTHCHECK --interval=90s --timeout=100ms CMD x
SHELL ["sh"]
ONBUILD RUN x`;
  t.deepEqual(historyOf(text, { args: { A: '1' } }), [
    'MAINTAINER me',
    'ARG A=1 B=2',
    'ENV C=3 D=4 5',
    'RUN |2 A=1 B=2 /bin/sh -c make # buildkit',
    'RUN |2 A=1 B=2 make all # buildkit',
    'COPY --chown=u --chmod=644 a b c/ # buildkit',
    'ADD <<X /x # buildkit',
    'WORKDIR /w',
    'WORKDIR /',
    'CMD ["a b" "c"]',
    'EXPOSE [53/udp 80/tcp]',
    'VOLUME [/v]',
    'HEALTHCHECK {Test:[CMD-SHELL x] Interval:1m30s Timeout:100ms StartPeriod:0s StartInterval:0s Retries:0}',
    'SHELL [sh]',
  ]);
  const { history, author, config } = planOf(text).result;
  t.deepEqual(
    history.map(({ step }) => step).filter((step) => step !== undefined),
    [0, 1, 2, 3, 4],
  );
  t.is(author, 'me');
  t.deepEqual(config.OnBuild, ['RUN x']);
});

const REFUSED: readonly [text: string, message: string | RegExp][] = [
  ['COPY <<../../x /x\n../../x', /^heredoc name "..\/..\/x" is not a valid file name/],
  ['COPY <<.. /x\n..', /^heredoc name ".." is not a valid file name/],
  ['RUN <<../x\n#!/bin/sh\n../x', /^heredoc name "..\/x" is not a valid file name/],
  ['COPY http://h/x /x', "source can't be a URL for COPY"],
  ['COPY git@h:x /x', "source can't be a git ref for COPY"],
  ['ADD --checksum=x a /x', 'checksum requires HTTP(S) or Git sources'],
  ['ADD --checksum=x http://a http://b /x/', "checksum can't be specified for multiple sources"],
  ['COPY --chmod=999 a b', /^invalid chmod parameter: '999'/],
  ['COPY --from=$X a b', /^variable expansion is not supported for --from/],
  ['STOPSIGNAL NO', 'invalid signal: NO'],
  ['EXPOSE 80/icmp', 'invalid port: "80/icmp": invalid proto: icmp'],
  ['EXPOSE 70000', 'invalid containerPort: 70000: use a number up to 65535, or a range'],
  ['RUN --mount=type=cash,target=/x y', 'unsupported mount type "cash" (did you mean cache?)'],
  ['RUN --mount=targt=/x y', "unexpected key 'targt' in 'targt=/x' (did you mean target?)"],
  ['RUN --mount=target=/ y', 'invalid mount target "/"'],
  ['RUN --mount=type=bind,mode=7,target=/x y', "unexpected key 'mode' for mount type 'bind'"],
  ['RUN --mount=from=$X,target=/x y', /^'from' doesn't support variable expansion/],
  ['ENV A="$B', /looking for matching double-quote$/],
];

for (const [text, message] of REFUSED) {
  test(`planBuild() rejects ${text}`, (t) => {
    const error = t.throws(() => planOf(`FROM a\n${text}`), { instanceOf: BuildError, message });
    t.is(error?.source.firstLine, 2);
  });
}
// biome-ignore-end lint/suspicious/noTemplateCurlyInString: as above
