// Tests the build engine on a private containerd, covering steps, the cache, and running the built images immediately.

import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { rmdir } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { totalmem } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import anyTest, { type TestFn } from 'ava';
import type { EngineBuilder } from '../../../../agent/builder/solver/builder.ts';
import { openBuilder } from '../../../../agent/builder/solver/io/open-builder.ts';
import type { BuildEvent, BuildRequest } from '../../../../agent/builder/types.ts';
import { cgroupMounts } from '../../../../agent/containers/runtime/cgroups/io/cgroup-files.ts';
import { commandLine, processIds } from '../../../../agent/host/process/io/processes.ts';
import { ContentStore } from '../../../../agent/image/io/content.ts';
import { storeManifest } from '../../../../agent/image/io/load.ts';
import { contentName } from '../../../../agent/image/owner.ts';
import type { NewNames } from '../../../../agent/image/types.ts';
import { systemClock, systemRandom } from '../../../../shared/io/system.ts';
import { silentLog } from '../../../../shared/log.ts';
import { NO_PROXIES } from '../../../../shared/model/network/http-proxy.ts';
import { buildRequest, folderContext } from '../../../support/build-plans.ts';
import { soon, TestHost } from '../../../support/container-host.ts';
import { fakeSpace, HEALTHY_DISK } from '../../../support/disk.ts';
import { startDockerRegistry } from '../../../support/docker-registry.ts';

const test = anyTest as TestFn;
let host: TestHost;
let builder: EngineBuilder;
const builders: EngineBuilder[] = [];

const disk = { freeBytes: HEALTHY_DISK.freeBytes };

function open(): EngineBuilder {
  const { folder, name, cgroupParent } = host.daemon;
  const made = openBuilder({
    space: fakeSpace(() => disk),
    gate: { admit: async () => undefined },
    client: host.daemon.client(),
    images: host.images,
    packages: async ({ chainId }) => ({ chainId }),
    networks: {
      attach: async () => {
        throw new Error('these tests have no networks');
      },
      detach: async () => undefined,
    },
    stateDir: join(folder, 'build'),
    runDir: join('/dev/shm', `shoal-test-${name}`, 'build'),
    toolPath: join(folder, 'bin/shoal-files'),
    loggerPath: join(folder, 'bin/shoal-logger'),
    cgroupParent: () => cgroupParent,
    hostGateway: '',
    defaults: {},
    proxies: NO_PROXIES,
    clock: systemClock,
    random: systemRandom,
    log: silentLog,
  });
  builders.push(made);
  return made;
}

test.before(async () => {
  host = await TestHost.start();
  builder = open();
});
test.after.always('nothing is left', async (t) => {
  for (const each of builders) await each.close();
  if (host !== undefined) t.deepEqual(await host.daemon.stop(), []);
});

async function build(
  dockerfile: string,
  request: Partial<BuildRequest> = {},
  names: NewNames = ['made:1'],
) {
  const events: BuildEvent[] = [];
  const onEvent = (event: BuildEvent) => events.push(event);
  const built = await builder.build(
    buildRequest({
      dockerfile: { name: 'Dockerfile', content: Buffer.from(dockerfile) },
      ...request,
    }),
    onEvent,
    soon(),
  );
  try {
    const { imageId, manifestDigest } = await built.store(names, onEvent, soon());
    const output = events.flatMap((event) =>
      event.kind === 'log' ? `${Buffer.from(event.data)}` : [],
    );
    const cached = events.flatMap((event) =>
      event.kind === 'vertex' &&
      event.vertex.isCached !== undefined &&
      !event.vertex.name.includes('FROM')
        ? event.vertex.isCached
        : [],
    );
    return { imageId, manifestDigest, output: output.join(''), cached, events };
  } finally {
    await built.close();
  }
}

function context(files: Readonly<Record<string, string>>): string {
  const folder = mkdtempSync(join(host.daemon.folder, 'context-'));
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(join(folder, name, '..'), { recursive: true });
    writeFileSync(join(folder, name), content);
  }
  return folder;
}

test.serial('a build does not adopt another manifest with the same configuration', async (t) => {
  const { images } = host;
  const steps = 'FROM box:1\nRUN echo twin > /twin';
  const own = await build(steps, {}, ['twin:1']);
  const { manifest } = await images.content('twin:1');
  // The snapshots exist, so nothing unpacks the foreign manifest's last layer.
  const foreign = await images.add(['a.example/twin:1'], (store, lease) => {
    const layers = [...manifest.layers.slice(0, -1), ...manifest.layers.slice(0, 1)];
    const options = { lease, platform: { os: 'linux', architecture: 'amd64' }, signal: soon() };
    return storeManifest({ ...manifest, layers }, store, options);
  });
  t.is(foreign.id, own.imageId);
  await images.remove('twin:1', { force: false, inUse: () => undefined });

  const repository = 'scope.invalid/shop/twin';
  const also = ['scope.invalid/shop/triplet'];
  await build(steps, {}, { repository, isDisposable: true, also });
  for (const one of [repository, ...also])
    t.is((await images.named(contentName(one, own.imageId)))?.digest, own.manifestDigest);
  t.is((await build(steps, {}, [])).manifestDigest, own.manifestDigest);
  await images.remove(own.imageId, { force: true, inUse: () => undefined });
});

test.serial(
  'an image built with RUN and COPY runs immediately, and a rebuild uses the cache',
  async (t) => {
    // This file is large enough for its digest to be cached.
    const large = 'L'.repeat(20_000);
    const folder = context({ 'a.txt': 'A', 'sub/b.txt': 'B', 'sub/c.log': 'C', large });
    const steps = `FROM box:1
    RUN echo hello; echo made > /made; rm -r /home; id
    COPY . /app
    RUN cat /app/a.txt /app/sub/b.txt; ls /app/sub; touch /app/new
    CMD ["cat", "/made"]`;
    const request = { context: folderContext(folder), ignore: '*.md\n**/*.log\n' };
    const first = await build(steps, request);
    t.true(first.output.includes('hello') && first.output.includes('uid=0'), first.output);
    t.true(first.output.includes('ABb.txt\n'), first.output);
    t.deepEqual(first.cached, [false, false, false]);
    const image = await host.images.get('made:1');
    t.is(image.id, first.imageId);
    const seen = await host.outputOf('cat /made; ls / | tr "\\n" " "; echo; ls /app', {
      imageId: image.id,
      chainId: image.chainId,
    });
    t.deepEqual(seen, [
      '1made',
      '1app bin dev etc made proc sys tmp ',
      '1a.txt',
      '1large',
      '1new',
      '1sub',
    ]);

    const archive: Uint8Array[] = [];
    for await (const part of host.images.save(['made:1'], soon())) archive.push(part);
    t.deepEqual(await host.images.load(Readable.from(archive), soon()), ['made:1']);
    t.is((await host.images.get('made:1')).id, first.imageId);

    utimesSync(join(folder, 'large'), 1, 1);
    const again = await build(steps, request);
    t.deepEqual(again.cached, [true, true, true]);
    t.is(again.imageId, first.imageId);
    writeFileSync(join(folder, 'large'), `X${large.slice(1)}`);
    const changed = await build(steps, request);
    t.deepEqual(changed.cached, [true, false, false]);
    t.not(changed.imageId, first.imageId);
    t.is(readFileSync(join(folder, 'large'), 'utf8')[0], 'X');
  },
);

test.serial(
  'a step is limited to 75% of the memory, however much is free, and is killed first',
  async (t) => {
    const limit = 'cat memory.max memory/memory.limit_in_bytes 2>/dev/null';
    const { output } = await build(
      `FROM box:1\nRUN cd /sys/fs/cgroup; ${limit}; cat /proc/self/oom_score_adj`,
    );
    t.is(output, `${Math.floor((0.75 * totalmem()) / 2 ** 20) * 2 ** 20}\n1000\n`);
  },
);

test.serial('COPY and ADD handle owners, modes, wildcards, links and archives', async (t) => {
  const folder = context({
    'src/a.sh': 'a',
    'src/b.txt': 'b',
    'src/deep/c.txt': 'c',
    'x.md': 'x',
  });
  symlinkSync('/etc/passwd', join(folder, 'outside'));
  execFileSync('tar', ['-czf', 'pack.tgz', '-C', 'src', 'deep'], { cwd: folder });
  const { output } = await build(
    `FROM box:1 AS files
    COPY --chown=web --chmod=750 src/*.sh /bin/
    COPY --exclude=*.txt src /plain
    COPY --parents src/./deep/c.txt /kept/
    ADD pack.tgz /unpacked
    COPY <<one <<"two" /texts/
$HOME and $UNSET
one
$HOME
two
    COPY x.md /made/by/name
    FROM box:1
    COPY --link --from=files /texts /plain /linked/
    COPY --from=files --chown=1000 /bin/a.sh /
    RUN stat -c '%n %a %u:%g' /bin /a.sh /linked; cat /linked/one /linked/two; ls /linked`,
    { context: folderContext(folder), args: {} },
  );
  t.is(
    output,
    '/bin 755 0:0\n/a.sh 750 1000:1000\n/linked 755 0:0\n and \n$HOME\na.sh\ndeep\none\ntwo\n',
  );
  const listed = await build(
    `FROM box:1
    ADD pack.tgz /unpacked/
    COPY --parents src/./deep/c.txt /kept/
    COPY --chown=web:log x.md /made/by/name
    COPY nothing* /empty/
    RUN cat /unpacked/deep/c.txt /kept/deep/c.txt; stat -c ' %u:%g' /made/by/name; ls /empty`,
    { context: folderContext(folder) },
  );
  t.is(listed.output, 'cc 1000:1002\n');
  const wrong = await t.throwsAsync(
    build('FROM box:1\nCOPY missing /x', { context: folderContext(folder) }),
  );
  t.like(wrong, { message: '"/missing": not found', source: { firstLine: 2 } });
  await t.throwsAsync(build('FROM box:1\nCOPY outside /x', { context: folderContext(folder) }), {
    message: /not found/,
  });
});

/** Each case has Dockerfile instructions and the expected files below /o, as `path:uid`. */
const COPIES: readonly (readonly [string, string | RegExp])[] = [
  ['COPY --parents **/p.json /o/', 'a/b/c/p.json:0 a/p.json:0 p.json:0'],
  ['COPY --parents --exclude=p.json a/./**/*.json /o/', 'b/c/p.json:0'],
  ['COPY --parents --exclude=a --exclude=*.t* --exclude=*z . /o/', 'home.md:0 p.json:0'],
  ['COPY --exclude=*.txt hom* /o/', 'home.md:0'],
  ['COPY ignored.tgz /o/', /"\/ignored.tgz": not found/],
  ['COPY --link --chown=web p.json /o/', 'p.json:1000'],
  ['ADD *.tgz /o/', 'home.md:7'],
  ['ADD --chown=0:0 pack.tgz /o/', 'home.md:0'],
  ['ADD old.tar seeming.gz /o/', 'home.txt:7 seeming.gz:0'],
  ['COPY p.json /dangling/', 'new/p.json:0'],
  ['COPY p.json /dangling', 'new:0'],
  ['COPY --link --chmod=644 p.json /dangling/', 'new/p.json:0'],
  ['WORKDIR /dangling/in\nADD pack.tgz .', 'new/in/home.md:7'],
  ['COPY p.json /loop/', /too many levels of symbolic links/],
];
for (const [lines, expected] of COPIES) {
  test.serial(`${JSON.stringify(lines)} gives ${expected}`, async (t) => {
    const names = ['p.json', 'a/p.json', 'a/b/c/p.json', 'home.md', 'home.txt'];
    const cwd = context(Object.fromEntries(names.map((name) => [name, name])));
    symlinkSync('..', join(cwd, 'a/up'));
    writeFileSync(join(cwd, 'seeming.gz'), '\x1f\x8b is all that it has of gzip', 'latin1');
    for (const args of [
      '-czf pack.tgz home.md',
      '-czf ignored.tgz p.json',
      '-Hv7 -cf old.tar home.txt',
    ]) {
      execFileSync('tar', ['--owner=:7', ...args.split(' ')], { cwd });
    }
    const building = build(
      `FROM box:1
      RUN ln -s ../../o/new /dangling; ln -s /loop /loop
      ${lines}
      RUN cd /o; busybox find * -type f -exec stat -c %n:%u {} +`,
      { context: folderContext(cwd), ignore: 'ignored.tgz' },
    );
    if (expected instanceof RegExp) await t.throwsAsync(building, { message: expected });
    else t.is((await building).output.trim().split('\n').sort().join(' '), expected);
  });
}

test.serial('files in a built image have only the hard links that its steps created', async (t) => {
  const request = { context: folderContext(context({ job: 'of cron' })) };
  for (const isForFiles of [false, true]) {
    const steps = `FROM box:1
    RUN mkdir /old; touch /old/hidden /gone; echo ${isForFiles} > /one
    RUN rm -r /old /gone; mkdir /old; touch /two; chown 7:8 /two; chmod 4750 /two; ln /two /old/too
    COPY --link job /`;
    await build(steps, { ...request, isForFiles });
    const { id: imageId, chainId } = await host.images.get('made:1');
    const script = 'stat -c "%n %h" /one /job; stat -c "%n %h %a %u:%g" /old/*; echo /gon*';
    t.deepEqual(await host.outputOf(script, { imageId, chainId }), [
      '1/one 1',
      '1/job 1',
      '1/old/too 2 4750 7:8',
      '1/gon*',
    ]);
  }
});

test.serial('with rewritten timestamps, rerunning the steps produces the same image', async (t) => {
  const steps = (year: number) => `FROM box:1 AS other
    RUN touch -t ${year}01010000 /new
    FROM box:1
    RUN --mount=from=other,target=/other cp -p /other/new /; touch -t 197001020000 /old; rm -r /home`;
  const request = { args: { SOURCE_DATE_EPOCH: '1000000000' }, rewritesTimes: true };
  const { imageId } = await build(steps(2020), request);
  t.is((await build(steps(2021), request)).imageId, imageId);
  const { chainId } = await host.images.get(imageId);
  t.deepEqual(await host.outputOf('stat -c %Y /new /old; echo /hom*', { imageId, chainId }), [
    '11000000000',
    '186400',
    '1/hom*',
  ]);
});

test.serial(
  'a built image is pushed with compressed layers and runs on another host',
  async (t) => {
    const { host: address, stop } = await startDockerRegistry();
    t.teardown(stop);
    const quiet = { onProgress: () => undefined };
    const name = `${address}/made:1`;
    const steps = 'FROM box:1\nRUN echo pushed > /pushed\nENV A=1';
    const { imageId } = await build(steps, {}, [name]);
    const { digest } = await host.images.push(name, { ...quiet, signal: soon() });
    const manifest = await fetch(`http://${address}/v2/made/manifests/${digest}`, {
      headers: { accept: 'application/vnd.oci.image.manifest.v1+json' },
    });
    const { layers } = (await manifest.json()) as { layers: readonly { mediaType: string }[] };
    t.deepEqual(
      layers.map(({ mediaType }) => mediaType.replace(/^.*\./, '')),
      ['tar+gzip', 'tar+gzip'],
    );
    // Repeating the build yields the same image, which keeps its registry digest.
    t.deepEqual((await build(steps, {}, [name])).imageId, imageId);
    t.deepEqual((await host.images.get(name)).repoDigests, [`${address}/made@${digest}`]);
    t.is((await host.images.list()).filter(({ id }) => id === imageId).length, 1);
    // Pushing under another name does not compress or upload anything again.
    const next = `${address}/made:2`;
    await build(steps, {}, [next]);
    const told: string[] = [];
    const onProgress = ({ status }: { status: string }) => told.push(status);
    t.is((await host.images.push(next, { onProgress, signal: soon() })).digest, digest);
    t.deepEqual([...new Set(told)], ['Preparing', 'Layer already exists']);

    const other = await TestHost.start();
    t.teardown(() => other.daemon.stop());
    const image = await other.images.pull(name, { ...quiet, signal: soon() });
    t.is(image.id, imageId);
    const seen = await other.outputOf('cat /pushed', { imageId, chainId: image.chainId });
    t.deepEqual(seen, ['1pushed']);
  },
);

test.serial('builds with different owners share no images, steps or cache mounts', async (t) => {
  const { host: address, stop } = await startDockerRegistry();
  t.teardown(stop);
  const base = `${address}/box:1`;
  await host.images.tag('box:1', base);
  await host.images.push(base, { onProgress: () => undefined, signal: soon() });
  await host.images.remove(base, { force: false, inUse: () => undefined });
  const dockerfile = `FROM ${base}
    ARG ROUND
    RUN --mount=type=cache,target=/cache echo -n x >> /cache/runs; cat /cache/runs`;
  const ids = new Set<string>();
  const outputOf = async (owner: string | undefined, ROUND = '1') => {
    const { output, imageId } = await build(dockerfile, { owner, args: { ROUND } }, []);
    ids.add(imageId);
    return output;
  };
  t.is(await outputOf('shop'), 'x');
  t.is(await outputOf('shop'), '', 'the step is cached');
  t.is(await outputOf('blog'), 'x');
  t.is(await outputOf('shop', '2'), 'xx');

  // The host has this image, but its registry does not.
  const local = `${address}/local:1`;
  await host.images.tag('box:1', local);
  for (const text of [`FROM ${local}`, `FROM scratch\nCOPY --from=${local} / /`]) {
    await t.throwsAsync(build(text, { owner: 'shop' }), { code: 'not-found' });
  }
  const { tags } = await host.images.get('box:1');
  for (const name of [...ids, ...tags.filter((tag) => tag !== 'box:1')]) {
    await host.images.remove(name, { force: false, inUse: () => undefined });
  }
});

test.serial('the steps of all stages are restored from a registry cache', async (t) => {
  const { host: address, stop } = await startDockerRegistry();
  t.teardown(stop);
  const to = { reference: `${address}/cache:1`, auth: undefined };
  const dockerfile = `FROM box:1 AS made
    RUN cat /proc/sys/kernel/random/uuid > /id
    FROM box:1
    COPY --from=made /id /id
    RUN cat /id`;
  const request = buildRequest({ dockerfile: { name: 'x', content: Buffer.from(dockerfile) } });
  const built = await builder.build(request, () => undefined, soon());
  await built.shareSteps(to, true, soon());
  await built.close();
  const { imageId } = await build(dockerfile);
  const forget = async () => {
    await host.images.remove('made:1', { force: true, inUse: () => undefined });
    await builder.prune({ all: true, filters: {} });
  };
  await forget();
  const again = await build(dockerfile, { cacheFrom: [to.reference] });
  t.deepEqual(again.cached, [true, true, true]);
  t.is(again.imageId, imageId);
  await forget();
  stop();
  const anew = await build(dockerfile, { cacheFrom: [to.reference] });
  t.deepEqual(anew.cached, [false, false, false]);
  t.true(anew.events.some((event) => event.kind === 'warning' && /as a cache/.test(event.message)));
});

test.serial(
  'a multi-platform build produces one image with attestations and a base per platform',
  async (t) => {
    const { host: address, stop } = await startDockerRegistry();
    t.teardown(stop);
    const name = `${address}/both:1`;
    const platforms = ['linux/amd64', 'linux/arm64'];
    const request = (platform: string, dockerfile: string, more: Partial<BuildRequest> = {}) =>
      buildRequest({
        dockerfile: { name: 'x', content: Buffer.from(dockerfile) },
        platform,
        ...more,
      });
    const built = await Promise.all(
      platforms.map((platform) => {
        const steps = `FROM --platform=$BUILDPLATFORM box:1 AS build
        ARG TARGETARCH
        RUN echo "for $TARGETARCH" > /out
        FROM scratch
        COPY --from=build /out /`;
        const attest = { provenance: 'min', sbom: true, builderId: '', vcs: undefined } as const;
        return builder.build(request(platform, steps, { attest }), () => undefined, soon());
      }),
    );
    await builder.join(built).store([name], () => undefined, soon());
    const seen = await builder.join(built).withRoot(async (root) => {
      return ['linux_amd64', 'linux_arm64'].map((one) =>
        readFileSync(join(root, one, 'out'), 'utf8'),
      );
    });
    t.deepEqual(seen, ['for amd64\n', 'for arm64\n']);
    for (const each of built) await each.close();
    const { digest } = await host.images.push(name, {
      onProgress: () => undefined,
      signal: soon(),
    });
    const index = await fetch(`http://${address}/v2/both/manifests/${digest}`, {
      headers: { accept: 'application/vnd.oci.image.index.v1+json' },
    });
    const { manifests } = (await index.json()) as {
      manifests: {
        digest: string;
        platform: { architecture: string };
        annotations?: Record<string, string>;
      }[];
    };
    t.deepEqual(
      manifests.map(({ platform }) => platform.architecture),
      ['amd64', 'arm64', 'unknown', 'unknown'],
    );
    t.deepEqual(
      manifests.slice(2).map(({ annotations }) => annotations?.['vnd.docker.reference.digest']),
      manifests.slice(0, 2).map(({ digest: own }) => own),
    );
    for (const platform of platforms) {
      const child = await builder.build(
        request(platform, `FROM ${name}\nCOPY <<x /x\nx\n`),
        () => undefined,
        soon(),
      );
      const out = await child.withRoot(async (root) => readFileSync(join(root, 'out'), 'utf8'));
      t.is(out, `for ${platform.slice('linux/'.length)}\n`);
      await child.close();
    }
    // An ELF header for an architecture that does not exist.
    const foreign = Buffer.alloc(128);
    foreign.write('\x7fELF\x02\x01\x01', 'latin1');
    foreign.writeUInt32LE(0xffff_0002, 16);
    const folder = context({ foreign: '' });
    writeFileSync(join(folder, 'foreign'), foreign);
    const steps = 'FROM scratch\nCOPY --chmod=755 foreign /\nRUN ["/foreign"]';
    await t.throwsAsync(build(steps, { context: folderContext(folder) }), {
      message: /install qemu-user-static/,
    });
  },
);

test.serial(
  'RUN commands get their mounts, and no mount content remains in the image',
  async (t) => {
    const folder = context({ 'lib/x': 'from the context' });
    const client = {
      secret: async (id: string) => (id === 'token' ? Buffer.from('hidden') : undefined),
      sshSocket: async () => undefined,
      credentials: async () => undefined,
    };
    const request = { context: folderContext(folder), client };
    const dockerfile = (name: string) => `FROM box:1 AS other
    RUN echo of a stage > /kept
    FROM box:1
    RUN --mount=type=bind,source=lib,target=/lib/own,rw \\
        --mount=from=other,source=/kept,target=/kept \\
        --mount=type=cache,target=/var/cache/things \\
        --mount=type=secret,id=token --mount=type=secret,id=token,env=TOKEN --mount=type=secret,id=none \\
        --mount=type=tmpfs,target=/scratch \\
        cat /lib/own/x /kept /run/secrets/token; echo " $TOKEN"; echo w > /lib/own/x; touch /scratch/a; \\
        ls /var/cache/things; touch /var/cache/things/${name}`;
    const first = await build(dockerfile('one'), request);
    t.is(first.output, 'from the contextof a stage\nhidden hidden\n');
    t.is(readFileSync(join(folder, 'lib/x'), 'utf8'), 'from the context');
    const second = await build(dockerfile('two'), request);
    t.is(second.output, 'from the contextof a stage\nhidden hidden\none\n');
    const image = await host.images.get('made:1');
    const left = await host.outputOf('ls / | tr "\\n" " "', {
      imageId: image.id,
      chainId: image.chainId,
    });
    t.deepEqual(left, ['1bin dev etc home proc sys tmp ']);
  },
);

test.serial('a bind mount omits the files that .dockerignore excludes', async (t) => {
  const folder = context({
    '.env': 'E',
    'a/b/kept': 'K',
    'a/b/id.key': 'I',
    'a/x.key': 'X',
    'keys/y.key': 'Y',
  });
  symlinkSync('a/b', join(folder, 'link'));
  symlinkSync('.env', join(folder, 'alias'));
  const request = { context: folderContext(folder), ignore: '.env\n**/*.key\n!a/x.key\n' };
  const run = (options: string, command: string) =>
    build(`FROM box:1\nRUN --mount=target=/m${options} ${command}`, request);
  const files = 'find /m -type f | sort';
  for (const [options, command, output] of [
    ['', files, '/m/a/b/kept\n/m/a/x.key\n'],
    [',source=a/b,rw', `touch /m/new; ${files}`, '/m/kept\n/m/new\n'],
    [',source=keys', 'ls -A /m', ''],
    [',source=link', files, '/m/kept\n'],
    [',source=link/kept', 'cat /m', 'K'],
    [',source=./a/../a/x.key', 'cat /m', 'X'],
  ] as const)
    t.is((await run(options, command)).output, output, options);
  for (const source of ['.env', 'alias', 'link/id.key'])
    await t.throwsAsync(run(`,source=${source}`, 'cat /m'), { message: /not found/ }, source);
});

test.serial('users are not read from a directory that a later layer has replaced', async (t) => {
  const steps = `FROM box:1
  RUN mkdir -p /data/etc && echo old:x:5:5::/: > /data/etc/passwd && ln -sf /data/etc/passwd /etc/passwd
  RUN rm -r /data && mkdir -p /data/etc`;
  await t.throwsAsync(build(`${steps}\nUSER old\nRUN id`), { message: /unable to find user old/ });
});

test.serial(
  'cache mounts count toward the size of the build cache, and are measured again after each use',
  async (t) => {
    const sizeAfter = async (file: string) => {
      const write = `dd if=/dev/urandom of=/sized/${file} bs=1024 count=1024`;
      await build(`FROM box:1\nRUN --mount=type=cache,target=/sized ${write}`);
      const records = (await builder.usage()).filter(({ kind }) => kind === 'exec.cachemount');
      const mount = records.find(({ description }) => description.includes('/sized'));
      return Math.round((mount?.sizeBytes ?? 0) / 2 ** 20);
    };
    t.is(await sizeAfter('a'), 1);
    t.is(await sizeAfter('b'), 2);
  },
);

test.serial(
  'ADD fetches URLs and repositories, and refetches only those that changed',
  async (t) => {
    const folder = context({ 'sources/inside/x': 'of the repository' });
    const git = (...args: string[]) => {
      const author = ['-c', 'user.name=a', '-c', 'user.email=a@b'];
      execFileSync('git', [...author, ...args], { cwd: join(folder, 'sources') });
    };
    for (const line of ['init -q -b main', 'add .', 'commit -qm one', 'update-server-info'])
      git(...line.split(' '));
    let text = 'one';
    const answers: string[] = [];
    const server = createServer((request, response) => {
      const path = request.url ?? '';
      if (path !== '/file.txt' && path !== '/100%') {
        const file = join(folder, 'sources', path.replace('/own.git', '.git').replace(/\?.*/, ''));
        if (existsSync(file) && statSync(file).isFile()) response.end(readFileSync(file));
        else response.writeHead(404).end();
        return;
      }
      const isSame = request.headers['if-none-match'] === `"${text}"`;
      answers.push(isSame ? 'same' : text);
      response.writeHead(isSame ? 304 : 200, {
        etag: `"${text}"`,
        'last-modified': 'Wed, 01 Jan 2020 00:00:00 GMT',
      });
      response.end(isSame ? undefined : text);
    });
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    t.teardown(() => server.close());
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const steps = (first: string) => `FROM box:1
    RUN echo ${first}
    ADD ${url}/file.txt ${url}/own.git#main:inside /added/
    RUN cat /added/file.txt /added/x; stat -c ' %a %Y' /added/file.txt`;
    t.is((await build(steps('a'))).output, 'a\noneof the repository 600 1577836800\n');
    t.deepEqual((await build(steps('a'))).cached, [true, true, true]);
    t.deepEqual(answers.splice(0), ['one', 'same']);
    // The step runs again, so the file must be downloaded again.
    t.is((await build(steps('b'))).output, 'b\noneof the repository 600 1577836800\n');
    text = 'two';
    t.is((await build(steps('b'))).output, 'twoof the repository 600 1577836800\n');
    t.deepEqual(answers, ['same', 'one', 'two']);
    t.is((await build(`FROM box:1\nADD ${url}/100% /\nRUN cat /100%`)).output, 'two');
    const promised = `FROM box:1\nADD --checksum=sha256:${'0'.repeat(64)} ${url}/file.txt /`;
    await t.throwsAsync(build(promised), { message: /digest mismatch/ });
  },
);

test.serial('a stage can start from the files of a named context', async (t) => {
  const folder = context({ 'sub/x': 'of a folder' });
  const namedContexts = new Map([
    ['lib', { kind: 'files' as const, files: folderContext(folder) }],
  ]);
  const { output } = await build(
    `FROM lib AS files
    FROM box:1
    COPY --from=files /sub/x /
    RUN cat /x`,
    { namedContexts },
  );
  t.is(output, 'of a folder');
  await build('FROM lib\nENV A=1', { namedContexts }, ['folder:1']);
  t.is((await host.images.get('folder:1')).diffIds.length, 1);
});

test.serial(
  'a cancelled build leaves no process, and a killed build is cleaned up at the next start',
  async (t) => {
    const stop = new AbortController();
    // Use a unique duration to tell this process apart from the sleep processes of other tests.
    const nap = `sleep ${100_000 + process.pid}`;
    const sleepers = () =>
      processIds()
        .filter((pid) => commandLine(pid)?.join(' ').trim() === nap)
        .join();
    const begin = (signal: AbortSignal) => {
      const content = Buffer.from(`FROM box:1\nRUN touch /half; ${nap}`);
      const request = buildRequest({ dockerfile: { name: 'Dockerfile', content } });
      return builder.build(request, () => undefined, signal);
    };
    const cancelled = t.throwsAsync(begin(stop.signal), { message: 'left' });
    while (sleepers() === '') await delay(20);
    const mounts = cgroupMounts();
    const root = mounts.version === 2 ? mounts.root : (mounts.roots.pids ?? '');
    const [id = ''] = readdirSync(`/dev/shm/shoal-test-${host.daemon.name}/build/steps`);
    const cgroup = join(root, host.daemon.cgroupParent, id);
    // Keep the cgroup busy, like a process that is slow to exit.
    mkdirSync(join(cgroup, 'busy'));
    stop.abort(new Error('left'));
    await delay(2_000);
    // The OCI runtime may have removed the whole cgroup itself by now.
    await rmdir(join(cgroup, 'busy')).catch((error) => t.is(error.code, 'ENOENT'));
    await cancelled;
    t.false(existsSync(cgroup));
    t.is(sleepers(), '');

    const kept = await build('FROM box:1\nRUN echo kept > /kept');
    const failed = t.throwsAsync(begin(new AbortController().signal));
    while (sleepers() === '') await delay(20);
    // Simulate a killed daemon. Nothing was closed, and the container is still running.
    builder = open();
    const again = await build('FROM box:1\nRUN echo kept > /kept');
    t.is(sleepers(), '');
    await failed;
    t.deepEqual([again.cached, again.imageId], [[true], kept.imageId]);
  },
);

test.serial('pruning the build cache frees only data that no image needs', async (t) => {
  const big = 'dd if=/dev/zero of=/big bs=1M count=3 2>/dev/null';
  await build(`FROM box:1\nRUN ${big}\nRUN echo top > /top`, {}, ['kept:1']);
  await build(`FROM box:1\nRUN ${big}; echo other > /other`, {}, ['gone:1']);
  await host.images.remove('gone:1', { force: false, inUse: () => undefined });
  const all = { all: false, filters: {} };
  const before = await builder.usage();
  t.true(before.some(({ isShared, sizeBytes }) => isShared && sizeBytes > 3e6));
  const pruned = await builder.prune(all);
  t.true(pruned.some(({ sizeBytes }) => sizeBytes > 3e6));
  t.true(pruned.every(({ isShared }) => !isShared));
  const more = await builder.prune({ ...all, all: true });
  t.true(more.length > 0);
  t.deepEqual(await builder.usage(), []);
  const image = await host.images.get('kept:1');
  t.deepEqual(await host.outputOf('cat /top', { imageId: image.id, chainId: image.chainId }), [
    '1top',
  ]);
  const steps = `FROM box:1\nRUN ${big}\nRUN echo top > /top`;
  const imported = await build(steps, { cacheFrom: ['kept:1', 'Not a name'] }, ['kept:2']);
  t.deepEqual([imported.cached, imported.imageId], [[true, true], image.id]);
  t.true(imported.events.some(({ kind }) => kind === 'warning'));
  await builder.prune({ ...all, all: true });
  const anew = await build(`FROM box:1\nRUN ${big}\nRUN echo top > /top`, {}, ['kept:1']);
  t.deepEqual(anew.cached, [false, false]);
});

test.serial(
  'a squashed image has one layer on top of its base, and finished builds can be bases',
  async (t) => {
    const dockerfile = 'FROM box:1\nRUN echo a > /a; rm -r /home\nRUN echo b > /b; rm /a\nENV A=1';
    await build(dockerfile, { squash: true }, ['flat:1']);
    const image = await host.images.get('flat:1');
    t.is(image.diffIds.length, 2);
    const seen = await host.outputOf('cat /b; ls / | tr "\\n" " "', {
      imageId: image.id,
      chainId: image.chainId,
    });
    t.deepEqual(seen, ['1b', '1b bin dev etc proc sys tmp ']);
    await host.images.remove('flat:1', { force: false, inUse: () => undefined });
    await builder.prune({ all: true, filters: {} });
    t.is(await new ContentStore(host.daemon.client()).sizeOf(image.diffIds[1] ?? ''), undefined);

    const content = Buffer.from('FROM box:1\nRUN echo below > /below\nENV FROM_BELOW=yes');
    const request = buildRequest({ dockerfile: { name: 'Dockerfile', content } });
    const below = await builder.build(request, () => undefined, soon());
    try {
      const namedContexts = new Map([['below', { kind: 'built' as const, built: below }]]);
      const { output } = await build('FROM below\nRUN cat /below; echo $FROM_BELOW', {
        namedContexts,
      });
      t.is(output, 'below\nyes\n');
      t.is((await host.images.get('made:1')).diffIds.length, 3);
      const root = await below.withRoot(async (folder) =>
        readFileSync(join(folder, 'below'), 'utf8'),
      );
      t.is(root, 'below\n');
    } finally {
      await below.close();
    }
  },
);

test.serial(
  'a build can keep copying from an image that is removed during the build',
  async (t) => {
    await build('FROM box:1\nRUN echo old > /old', {}, ['base:1']);
    await builder.prune({ all: true, filters: {} });
    const content = Buffer.from('FROM base:1\nRUN echo begun; sleep 1\nRUN cat /old');
    const request = buildRequest({ dockerfile: { name: 'Dockerfile', content } });
    const begun = Promise.withResolvers<void>();
    const building = builder.build(
      request,
      ({ kind }) => kind === 'log' && begun.resolve(),
      soon(),
    );
    await begun.promise;
    await host.images.remove('base:1', { force: true, inUse: () => undefined });
    const built = await building;
    await built.store(['made:1'], () => undefined, soon());
    await built.close();
    const image = await host.images.get('made:1');
    t.deepEqual(await host.outputOf('cat /old', { imageId: image.id, chainId: image.chainId }), [
      '1old',
    ]);
  },
);

test.serial('a build can copy from an image that was removed and loaded again', async (t) => {
  await build('FROM box:1\nRUN echo back > /back', {}, ['back:1']);
  const archive = await Array.fromAsync(host.images.save(['back:1'], soon()));
  for (let round = 0; round < 2; round += 1) {
    await host.images.remove('back:1', { force: true, inUse: () => undefined });
    await builder.prune({ all: true, filters: {} });
    await host.images.load(Readable.from(archive), soon());
    const { output } = await build('FROM box:1\nCOPY --from=back:1 /back /copy\nRUN cat /copy');
    t.is(output, 'back\n');
  }
});

test.serial('the cache counts files and layers, and frees only what no image has', async (t) => {
  await builder.prune({ all: true, filters: {} });
  const dockerfile = `FROM box:1\nRUN head -c 1000000 /dev/zero >/kept`;
  await build(dockerfile, {}, ['kept:1']);
  await build(`FROM box:1\nRUN head -c 1000000 /dev/zero >/gone`, {}, ['gone:1']);
  t.is(await builder.ownBytes(), 0);
  await host.images.remove('gone:1', { force: true, inUse: () => undefined });
  t.is(Math.round((await builder.ownBytes()) / 1e6), 2);
  await builder.freeSpace(Number.POSITIVE_INFINITY);
  t.deepEqual(
    (await builder.usage()).map(({ isShared }) => isShared),
    [true],
  );

  t.teardown(() => {
    disk.freeBytes = HEALTHY_DISK.freeBytes;
  });
  disk.freeBytes = 0;
  await t.notThrowsAsync(build(dockerfile, {}, ['kept:1']), 'a cached build needs no space');
  await t.throwsAsync(build(`${dockerfile}\nRUN true`), {
    message: /not enough disk space for the build/,
  });
});
