import test from 'ava';
import { applyChanges } from '../../../../agent/builder/language/changes.ts';
import { isShoalError } from '../../../../shared/errors.ts';

test('--change instructions modify an imported configuration as in a Dockerfile', (t) => {
  t.deepEqual(
    applyChanges([
      'CMD ["/web","-p"]',
      'entrypoint /bin/run me',
      'ENV A=1 B="two words"',
      'ENV A other value',
      'EXPOSE 80 53/udp',
      'USER web',
      'LABEL a.b=c "d e"=f',
      'VOLUME ["/data"]',
      'VOLUME /x /y',
      'WORKDIR /srv',
      'WORKDIR app',
      'STOPSIGNAL SIGQUIT',
      'HEALTHCHECK --interval=5s CMD ["/web", "--check"]',
      'onbuild RUN make',
      '',
    ]),
    {
      Cmd: ['/web', '-p'],
      Entrypoint: ['/bin/sh', '-c', '/bin/run me'],
      Env: ['A=other value', 'B=two words'],
      ExposedPorts: { '80/tcp': {}, '53/udp': {} },
      User: 'web',
      Labels: { 'a.b': 'c', 'd e': 'f' },
      Volumes: { '/data': {}, '/x': {}, '/y': {} },
      WorkingDir: '/srv/app',
      StopSignal: 'SIGQUIT',
      Healthcheck: { Test: ['CMD', '/web', '--check'], Interval: 5e9 },
      OnBuild: ['RUN make'],
    },
  );
});

test('an invalid --change instruction is rejected', (t) => {
  const refused: Record<string, RegExp> = {
    'RUN x': /^run is not a valid change command$/,
    'COPY a b': /^copy is not a valid change command$/,
    'SHELL ["sh"]': /^shell is not a valid change command$/,
    'EXPOS 80': /^expos is not a valid change command$/,
    ENV: /ENV requires at least one argument$/,
    'ENV A': /ENV must have two arguments$/,
    'EXPOSE web': /invalid containerPort: web: use a number/,
    'LABEL a=1 b': /can't find = in "b"/,
    'ONBUILD FROM x': /isn't allowed as an ONBUILD trigger$/,
    'STOPSIGNAL SIGNONE': /invalid signal: SIGNONE$/,
  };
  for (const [change, message] of Object.entries(refused)) {
    const error = t.throws(() => applyChanges([change]), { message });
    t.true(isShoalError(error, 'invalid-argument'), change);
  }
});

test("a --change instruction builds on the image's configuration and keeps other fields", (t) => {
  const base = {
    Env: ['PATH=/bin', 'A=1'],
    Cmd: ['serve'],
    Shell: ['/bin/bash', '-c'],
    User: 'web',
  };
  t.deepEqual(applyChanges(['ENV B=$A', 'ENTRYPOINT start'], base), {
    Env: ['PATH=/bin', 'A=1', 'B=1'],
    Entrypoint: ['/bin/bash', '-c', 'start'],
    Shell: ['/bin/bash', '-c'],
    User: 'web',
  });
  t.deepEqual(applyChanges([], base), base);
});
