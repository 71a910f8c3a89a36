import test from 'ava';
import { committedConfig } from '../../../../agent/builder/language/committed-config.ts';

const CONTAINER = {
  Hostname: 'h',
  Env: ['PATH=/bin', 'A=1'],
  Cmd: ['serve', '-v'],
  Entrypoint: null,
  Labels: { a: '1' },
  ExposedPorts: { '80/tcp': {} },
  User: '',
};

test("a committed image has its container's configuration with the changes applied", (t) => {
  t.deepEqual(committedConfig(CONTAINER, undefined, []), {
    Env: ['PATH=/bin', 'A=1'],
    Cmd: ['serve', '-v'],
    Labels: { a: '1' },
    ExposedPorts: { '80/tcp': {} },
  });
  const changes = [
    `ENV PATH=$PATH:/opt B="two words" C=\${A:+set}\${Z:-unset}`,
    "LABEL b='$A'",
    'ENTRYPOINT ["/run"]',
    'EXPOSE 443',
    'ONBUILD RUN make',
    'WORKDIR /srv/$A',
  ];
  t.deepEqual(committedConfig(CONTAINER, undefined, changes), {
    Env: ['PATH=/bin:/opt', 'A=1', 'B=two words', 'C=setunset'],
    Entrypoint: ['/run'],
    Labels: { a: '1', b: '$A' },
    ExposedPorts: { '80/tcp': {}, '443/tcp': {} },
    OnBuild: ['RUN make'],
    WorkingDir: '/srv/1',
  });
  t.throws(() => committedConfig(CONTAINER, undefined, ['RUN x']), {
    message: 'run is not a valid change command',
  });
  t.throws(() => committedConfig(CONTAINER, undefined, ['ONBUILD FROM x']), {
    message: /isn't allowed as an ONBUILD trigger/,
  });
});

test("a commit fills in the client's configuration from the container", (t) => {
  const given = { Env: ['A=2', 'C=3'], Entrypoint: ['/run'], Labels: null };
  t.deepEqual(committedConfig(CONTAINER, given, []), {
    Env: ['A=2', 'C=3', 'PATH=/bin'],
    Entrypoint: ['/run'],
    Cmd: [],
    Labels: { a: '1' },
    ExposedPorts: { '80/tcp': {} },
    Volumes: {},
  });
});
