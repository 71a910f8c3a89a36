import type { Clock } from '../../../../shared/clock.ts';
import { decodeIgnoreFile, ignorePatterns } from '../../../../shared/docker/dockerignore.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { BytesMessage } from '../../../../shared/gen/buildkit/common.ts';
import type { Log } from '../../../../shared/log.ts';
import type { Contexts, FetchedContext } from '../../../builder/context/types.ts';
import type { BuildRequest, ContextFiles, NamedContext } from '../../../builder/types.ts';
import { sha256 } from '../../../image/io/digest.ts';
import { notSupported } from '../../http/http.ts';
import type { InputsRequest } from '../builds.ts';
import { internalStep, type StepContext } from '../internal-step.ts';
import type { Session } from '../sessions.ts';
import type { ContextCache } from './context-cache.ts';
import { SessionBlobs } from './session-blobs.ts';
import { SessionClient } from './session-client.ts';
import { SessionFiles } from './session-files.ts';
import { readSmallFiles } from './small-files.ts';
import type { TreeThread } from './tree-thread.ts';

const UPLOAD = '/moby.upload.v1.Upload/Pull';
/** Matches the URL of a context that the client reads from its stdin. */
const UPLOAD_URL = /^https?:\/\/buildkit-session\//;
const IGNORE = '.dockerignore';

export type BuildInputsDeps = Readonly<{
  contexts: Contexts;
  folders: ContextCache;
  thread: TreeThread;
  /** Directory for SSH agent sockets. */
  runDir: string;
  clock: Clock;
  log: Log;
}>;

type Dockerfile = BuildRequest['dockerfile'];
type FileContents = ReadonlyMap<string, Uint8Array>;

/** Opens all inputs of a build, which come from the client or from remote locations that it specifies. */
export async function openInputs(
  deps: BuildInputsDeps,
  { options, session, results, onEvent, signal }: InputsRequest,
): Promise<Readonly<{ request: BuildRequest; close: () => Promise<void> }>> {
  const steps: StepContext = { onEvent, digest: sha256, clock: deps.clock };
  const client = new SessionClient(session, { folder: deps.runDir, log: deps.log });
  const closing: (() => Promise<void>)[] = [() => client.close()];
  const close = async () => {
    for (const each of closing.splice(0)) await each();
  };
  const opened = <T extends ContextFiles>(files: T): T => {
    closing.push(() => files.close());
    return files;
  };
  const local = (name: string, exclude: readonly string[]) =>
    opened(new ClientDirectory(deps, steps, session, name, exclude));
  const small = (name: string, names: readonly string[]) =>
    readSmallFiles({ session, name }, names, signal);

  try {
    const { filename, dockerfileName, contextName } = options;
    const remote = options.context === '' ? undefined : await remoteContext();
    let dockerfile = remote?.kind === 'dockerfile' ? remoteDockerfile(remote.content) : undefined;
    let ignore: Uint8Array | undefined;
    if (dockerfile === undefined) {
      const names = [filename, `${filename}.dockerignore`];
      if (/(^|\/)Dockerfile$/.test(filename))
        names.push(filename.replace(/Dockerfile$/, 'dockerfile'));
      const title = `[internal] load build definition from ${filename}`;
      const texts = await internalStep(steps, title, 'dockerfile', async (onBytes) => {
        const found =
          remote?.kind === 'files' && !options.isDockerfileLocal
            ? await readContents(remote.files, names)
            : await small(dockerfileName, names);
        onBytes([...found.values()].reduce((sum, { length }) => sum + length, 0));
        return found;
      });
      dockerfile = dockerfileIn(texts, names, filename);
      ignore = texts.get(`${filename}.dockerignore`);
    }
    ignore ??= await internalStep(steps, `[internal] load ${IGNORE}`, IGNORE, async () => {
      if (remote?.kind === 'files') return remote.files.read(IGNORE);
      return remote === undefined ? (await small(contextName, [IGNORE])).get(IGNORE) : undefined;
    });
    const ignoreText = decodeIgnoreFile(ignore);
    const namedContexts = new Map<string, NamedContext>();
    for (const [name, value] of options.namedContexts) {
      namedContexts.set(name.toLowerCase(), await namedContext(name, value));
    }
    for (const type of options.ignoredCaches) {
      const message = `--cache-from type=${type} is not supported and is ignored`;
      onEvent({ kind: 'warning', vertex: sha256(IGNORE), message });
    }
    const request: BuildRequest = {
      ...options,
      dockerfile,
      ignore: ignoreText,
      context:
        remote === undefined
          ? local(contextName, ignorePatterns(ignoreText))
          : remote.kind === 'files'
            ? remote.files
            : undefined,
      namedContexts,
      cacheStores: options.localCaches.map(({ folder, digest }) => ({
        name: folder,
        source: new SessionBlobs(session, folder, digest),
      })),
      squash: false,
      client,
    };
    return { request, close };
  } catch (error) {
    await close();
    throw error;
  }

  async function remoteContext() {
    const { context } = options;
    if (!UPLOAD_URL.test(context)) {
      const fetched = await internalStep(
        steps,
        '[internal] load remote build context',
        'context',
        () => deps.contexts.remote(context, signal, client),
      );
      if (fetched.kind === 'files') opened(fetched.files);
      return fetched;
    }
    const files = await internalStep(
      steps,
      '[internal] load uploaded build context',
      'context',
      () => deps.contexts.archive(uploaded(session, new URL(context), signal), signal),
    );
    return { kind: 'files', files: opened(files) } as const;
  }

  async function namedContext(name: string, value: string): Promise<NamedContext> {
    const [, scheme = '', rest = ''] = /^([a-z-]+):(.*)$/s.exec(value) ?? [];
    switch (scheme) {
      case 'local': {
        const texts = await small(rest, [IGNORE]);
        const exclude = ignorePatterns(decodeIgnoreFile(texts.get(IGNORE)));
        return { kind: 'files', files: local(rest, exclude) };
      }
      case 'docker-image':
        return { kind: 'image', reference: rest.replace(/^\/\//, '') };
      case 'input': {
        const built = results.get(rest);
        if (built === undefined) {
          throw new ShoalError('not-found', `the build context ${name} has no input ${rest}`);
        }
        return { kind: 'built', built };
      }
      case 'oci-layout':
        throw notSupported(`the build context ${name}: OCI layouts`);
      default: {
        const fetched = await deps.contexts.remote(value, signal, client);
        if (fetched.kind === 'files') return { kind: 'files', files: opened(fetched.files) };
        throw notSupported(`the build context ${name}: ${value} is not an archive`);
      }
    }
  }
}

/** A context directory on the client. Each transfer of its files is displayed as a build step. */
class ClientDirectory implements ContextFiles {
  readonly #files: SessionFiles;
  readonly #steps: StepContext;
  readonly #name: string;
  readonly #title: string;
  #onBytes: ((bytes: number) => void) | undefined;

  constructor(
    deps: BuildInputsDeps,
    steps: StepContext,
    session: Session,
    name: string,
    exclude: readonly string[],
  ) {
    this.#steps = steps;
    this.#name = name;
    this.#title =
      name === 'context' ? '[internal] load build context' : `[context ${name}] load from client`;
    const key = session.sharedKey === '' ? undefined : `${session.sharedKey} ${name}`;
    const onReceived = ({ bytes }: { bytes: number }) => this.#onBytes?.(bytes);
    this.#files = new SessionFiles({ ...deps, session, name, exclude, key, onReceived });
  }

  directory(paths: readonly string[], signal: AbortSignal): Promise<string> {
    return internalStep(this.#steps, this.#title, this.#name, (onBytes) => {
      this.#onBytes = onBytes;
      return this.#files.directory(paths, signal);
    });
  }

  get version(): string | undefined {
    return this.#files.version;
  }

  close(): Promise<void> {
    return this.#files.close();
  }
}

/** Wraps a Dockerfile that was fetched from a URL. The URL provides no better name than the default. */
function remoteDockerfile(content: Uint8Array): Dockerfile {
  return { name: 'Dockerfile', content };
}

function dockerfileIn(texts: FileContents, names: readonly string[], wanted: string): Dockerfile {
  const name = names.find((each) => !each.endsWith(IGNORE) && texts.has(each));
  const content = texts.get(name ?? '');
  if (name === undefined || content === undefined) {
    const reason = `failed to read dockerfile: open ${wanted}: no such file or directory`;
    throw new ShoalError('not-found', reason);
  }
  return { name, content };
}

async function readContents(
  files: FetchedContext,
  names: readonly string[],
): Promise<FileContents> {
  const found = new Map<string, Uint8Array>();
  for (const name of names) {
    const content = await files.read(name);
    if (content !== undefined) found.set(name, content);
  }
  return found;
}

async function* uploaded(
  session: Session,
  url: URL,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const metadata = [
    ['urlpath', url.pathname],
    ['urlhost', url.host],
  ] as const;
  const call = session.call(UPLOAD, { metadata, signal });
  for await (const message of call.messages) yield BytesMessage.decode(message).data;
  call.end();
}
