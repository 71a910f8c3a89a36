// Tests BuildKit builds through the docker CLI with buildx, through compose and through bake.
import { spawn } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { clientEnvironment } from '../support/docker-clients.ts';
import { type Host, IMAGE, TestCluster, until } from './support/cluster.ts';
import { transcript } from './support/transcript.ts';

const FILES: Readonly<Record<string, string>> = {
  'app/.dockerignore': 'private',
  'app/private': 'stays here',
  'app/package': '1',
  'app/Dockerfile': `# syntax=docker/dockerfile:1
FROM base AS build
WORKDIR /src
COPY package .
RUN --mount=type=cache,target=/cache echo run >> /cache/runs && wc -l < /cache/runs > runs
RUN --mount=type=secret,id=token sha256sum < /run/secrets/token > token
COPY . .
COPY --from=extra name .
FROM scratch AS files
COPY --from=build /src /
FROM base
COPY --from=build /src/name /src/runs /
CMD ["cat", "/name", "/runs"]
`,
  'lib/name': 'extra\n',
  'bad/Dockerfile': 'FROM base\nRUN echo one\nRUN exit 3\n',
  'slow/Dockerfile': `FROM base AS files
RUN head -c 150000000 /dev/zero > /zeros
FROM base AS run
COPY Dockerfile /
RUN echo begun; sleep 98765
FROM base AS copy
COPY --from=files /zeros /copied
`,
  'flags/Dockerfile': `FROM tools AS first
RUN --mount=type=ssh ssh-add -l > /keys
FROM base AS second
RUN cat /proc/sys/kernel/random/uuid > /second
FROM base
RUN --mount=type=ssh,id=not-given readlink /proc/self/ns/net > /net
COPY --from=first /keys /
COPY --from=second /second /
`,
  'once/Dockerfile': `FROM base AS made
RUN cat /proc/sys/kernel/random/uuid > /id
FROM base
COPY --from=made /id /id
`,
  'both/Dockerfile': `FROM --platform=$BUILDPLATFORM base AS build
ARG TARGETARCH
RUN echo "for $TARGETARCH" > /out
FROM scratch
COPY --from=build /out /
`,
  token: 'secret',
  'docker-bake.hcl': `
target "default" {
  contexts = { parent = "target:parent" }
  dockerfile-inline = "FROM parent\\nRUN cat /p > /c\\n"
  tags = ["child"]
}
target "parent" { dockerfile-inline = "FROM base\\nRUN echo linked > /p\\n" }
`,
  'compose.yaml': 'services: { web: { build: { context: web, args: { WHO: compose } } } }',
  'web/Dockerfile': 'FROM base\nARG WHO\nRUN echo "built by $WHO" > /who\nCMD ["cat", "/who"]\n',
};

const cluster = new TestCluster('e2e-bx');
let host: Host;
let folder: string;
let client: ReturnType<typeof clientEnvironment>;

test.before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'shoal-buildx-'));
  for (const [name, text] of Object.entries(FILES)) {
    await mkdir(dirname(join(folder, name)), { recursive: true });
    await writeFile(join(folder, name), text);
  }
  client = clientEnvironment('current', join(folder, 'docker'));
  host = await cluster.alone('h1');
  await cluster.ok(host, 'tag', IMAGE, 'base');
});
test.after.always(async () => {
  await cluster.down();
  await rm(folder, { recursive: true, force: true });
});

/** Runs a transcript in the directory that contains `FILES`. */
function session(t: ExecutionContext, text: string): Promise<void> {
  const env = { ...client, BUILDKIT_PROGRESS: 'plain', HOME: folder };
  return transcript(t, host, text.replaceAll('$ ', `$ cd ${folder}; `), env);
}

const FLAGS = '--secret id=token,src=token --build-context extra=lib';

test.serial('docker build supports secrets, caches, named contexts and file output', (t) =>
  session(
    t,
    `
    $ docker build -q -t app ${FLAGS} app
    sha256:<id>
    $ docker run --rm --pull never app
    extra
    1
    $ touch app/package && docker build -q -t app ${FLAGS} app && docker run --rm --pull never app
    sha256:<id>
    extra
    1
    $ docker build -q --target files -o out ${FLAGS} app && ls out && sha256sum < token | cmp - out/token
    Dockerfile
    name
    package
    runs
    token
    $ docker build -q -t two --load -o type=local,dest=two once && ls two/id && docker image inspect -f '{{.RepoTags}}' two
    sha256:<id>
    two/id
    [two:latest]
    $ echo "FROM $(docker image inspect -f '{{.Id}}' base | cut -c8-11)" | docker build -q - >/dev/null 2>&1 || echo not an id
    not an id
    $ docker build -q -o type=docker,dest=web.tar -t web:tar web && docker load -i web.tar
    sha256:<id>
    Loaded image: web:tar
    `,
  ),
);

test.serial('one build produces an image for several platforms', (t) =>
  session(
    t,
    `
    $ docker build -q --platform linux/arm64,linux/amd64 -o type=oci,dest=both.tar -t both both
    sha256:<id>
    $ docker load -i both.tar && docker image inspect -f '{{.Architecture}}' both
    Loaded image: both:latest
    amd64
    $ tar xf both.tar -C out; grep -l '"architecture":"arm64"' out/blobs/sha256/* | wc -l
    2
    $ docker image inspect -f '{{.Variant}}' $(docker build -q --platform linux/arm/v6 both)
    v6
    $ docker build -q --platform linux/arm64,linux/amd64 -o type=tar,dest=files.tar both && tar xOf files.tar linux_amd64/out linux_arm64/out
    for amd64
    for arm64
    `,
  ),
);

test.serial('buildx lists the arguments of a Dockerfile without building it', (t) =>
  session(
    t,
    `
    $ docker build -q --call=outline --build-arg WHO=me web | grep WHO | xargs
    WHO me
    `,
  ),
);

test.serial('a failed build shows the Dockerfile lines that caused the failure', (t) =>
  session(
    t,
    `
    $ docker build bad
    ...
    Dockerfile:3
    --------------------
    1 |     FROM base
    2 |     RUN echo one
    3 | >>> RUN exit 3
    4 |
    --------------------
    ERROR: ...failed to solve: process "/bin/sh -c exit 3" did not complete successfully: exit code: 3
    => 1
    `,
  ),
);

test.serial('bake links its targets, and Compose runs the images that it built', (t) =>
  session(
    t,
    `
    $ docker buildx bake -f docker-bake.hcl
    ...
    $ docker run --rm --pull never child cat /c
    linked
    $ docker compose up --build --abort-on-container-exit
    ... built by compose
    ...
    $ docker compose down
    ...
    $ docker buildx prune -af | tail -n 1
    Total:...
    `,
  ),
);

test.serial(
  'docker build supports an SSH agent, host networking, directories as images, caches and push',
  async (t) => {
    const registry = `version: 0.1
storage: {filesystem: {rootdirectory: ${folder}/registry}}
http: {addr: "127.0.0.1:5000"}
`;
    await writeFile(join(folder, 'registry.yml'), registry);
    // The registry stops with the host.
    const serve = `setsid docker-registry serve ${folder}/registry.yml >/dev/null 2>&1 </dev/null &`;
    await cluster.exec(host, 'sh', '-c', serve);
    await until('the registry', () => cluster.fetchFrom(host, 'http://127.0.0.1:5000/v2/'));
    const name = '127.0.0.1:5000/flags';
    const build = `docker build -q --ssh default=agent --network host --build-context tools=tools -t ${name}`;
    await session(
      t,
      `
    $ ssh-keygen -q -t ed25519 -N '' -C of-a-test -f key; install -D $(which busybox) tools/bin/busybox; cp -L --parents $(which ssh-add) $(ldd $(which ssh-add) | grep -o '/[^ ]*') tools && ln -s busybox tools/bin/sh
    $ (timeout 600 ssh-agent -D -a agent >/dev/null 2>&1 & echo $! > agent.pid); until ssh-add -l 2>&1 | grep -q 'no identities'; do export SSH_AUTH_SOCK=$PWD/agent; sleep 0.1; done; ssh-add -q key; ${build} --push flags
    sha256:<id>
    $ docker run --rm ${name} cat /second > before; docker rmi -f ${name} >/dev/null; docker run --rm --network host ${name} sh -c 'cat /keys; test $(cat /net) = $(readlink /proc/self/ns/net) && echo same network'
    ...of-a-test (ED25519)
    same network
    $ ${build} flags; docker run --rm ${name} cat /second | cmp - before
    sha256:<id>
    $ ${build} --no-cache-filter second flags; docker run --rm ${name} cat /second | cmp -s - before || echo anew
    sha256:<id>
    anew
    $ kill $(cat agent.pid)
    $ docker build -q --push --load --metadata-file meta --platform linux/arm64,linux/amd64 --annotation index,manifest:team=shop -t 127.0.0.1:5000/both:1 -t 127.0.0.1:5000/both:2 both; grep containerimage.digest meta | cut -d'"' -f4 > digest; docker image inspect -f '{{.Os}}' $(cat digest)
    sha256:<id>
    linux
    $ for tag in 1 2; do docker pull 127.0.0.1:5000/both:$tag | grep -c "Digest: $(cat digest)"; done; grep -rl '"team":"shop"' registry | wc -l
    1
    1
    3
    $ docker build -q --push -t 127.0.0.1:9/down both 2>&1 | grep -o 'failed to push [^ ]*'
    failed to push 127.0.0.1:9/down:
    $ docker buildx prune -af --max-used-space 1000GB; docker buildx prune -af --min-free-space 1B --filter until=87600h
    Total:\t0B
    Total:\t0B
    $ docker build -q -t once --cache-to type=local,dest=cache,mode=max --cache-to type=registry,ref=127.0.0.1:5000/cache,mode=max once; docker run --rm once cat /id > id
    sha256:<id>
    $ docker rmi -f once >/dev/null; docker buildx prune -af >/dev/null; docker build -q -t once --cache-from type=local,src=cache once; docker run --rm once cat /id | cmp - id
    sha256:<id>
    $ docker rmi -f once >/dev/null; docker buildx prune -af >/dev/null; docker build -q -t once --cache-from 127.0.0.1:5000/cache once; docker run --rm once cat /id | cmp - id
    sha256:<id>
    `,
    );
  },
);

/** Lists everything that a build could leak on the host apart from its cache, one item per line. */
async function traces(): Promise<string> {
  const ctr = 'ctr -a /run/shoal/containerd.sock -n shoal';
  const { stdout } = await cluster.exec(
    host,
    'sh',
    '-c',
    `${ctr} snapshots ls | grep -o 'shoal-build-work-[^ ]*'; ${ctr} leases ls | awk '{print $1}'; ${ctr} content active;
    ${ctr} images ls -q; ls -R /run/netns /run/shoal/build; ps -e -o args | grep -E '^(sleep|[^ ]*(crun|runc|shoal-files)) ';
    ls ${dirname(host.socket)}/state/build/kept-contexts | grep -F .0.;
    awk '{print $5}' /proc/[0-9]*/mountinfo | grep -v '^/proc/' | sort -u;
    find /sys/fs/cgroup -type d -path '*/shoal-${cluster.name}/*/ctr/*'`,
  );
  return stdout;
}

test.serial(
  'a daemon that is killed during a build cleans up the build when it restarts',
  async (t) => {
    await session(t, '$ docker build -q --target files slow\nsha256:<id>');
    const before = await until('the end of what follows a build', async () => {
      const first = await traces();
      return first === (await traces()) && first;
    });
    // Rewriting timestamps makes the export last long enough to be interrupted.
    const dated = ['--build-arg=SOURCE_DATE_EPOCH=1', '--output=type=image,rewrite-timestamp=true'];
    for (const [target, moment] of [
      ['run', /begun\n/],
      ['copy', /COPY --from=files/],
      ['copy', /exporting to image/],
    ] as const) {
      const agent = (await cluster.local('pids', '--host', 'h1')).match(/^shoald (\d+)$/m)?.[1];
      const env = {
        ...process.env,
        ...client,
        BUILDKIT_PROGRESS: 'plain',
        // Refresh the progress every 5 ms instead of every 150 ms, because each phase is short.
        TTY_DISPLAY_RATE: '5',
      };
      const args = [
        '-H',
        `unix://${host.socket}`,
        'build',
        '--target',
        target,
        '-t',
        'half',
        ...dated,
        'slow',
      ];
      const child = spawn('docker', args, { cwd: folder, env });
      let said = '';
      child.stderr.on('data', (data) => {
        const isEarly = !moment.test(said);
        said += data;
        if (isEarly && moment.test(said)) process.kill(Number(agent), 'SIGKILL');
      });
      const code = await new Promise((resolve) => child.once('close', resolve));
      t.is(code, 1, said);
      t.regex(said, moment);
      // Also wait for the new daemon, which the next build needs. The cleanup can finish before the daemon responds.
      await until(`nothing to be left of ${moment}`, async () => {
        await cluster.ok(host, 'version');
        const now = await traces();
        if (now === before) return true;
        throw new Error(`before:\n${before}\nnow:\n${now}`);
      });
    }
    await session(t, '$ docker build -q --target copy -t whole slow\nsha256:<id>');
  },
);
