import type { SeededRandom } from '../sim/random.ts';
import { type Mount, type Project, SEED_FILE, type Service } from './project.ts';

/** Each host forwards this address to the test's registry, which is also the mirror of Docker Hub. */
export const REGISTRY = '127.0.0.1:5000';
export const OFFICIAL_IMAGE = 'pgstore';
export const PRIVATE_IMAGE = `${REGISTRY}/team/webapp`;
export const PORTS_PER_STACK = 100;

/**
 * Pushes a new build under a tag, and returns its number. `volume` is the path of the image's `VOLUME`. With `layerStatus`,
 * the registry responds to the download of one layer with that status.
 */
export type Push = (tag: string, volume: string | undefined, layerStatus?: number) => string;

/**
 * Owns a project, and creates its parts. Every name has a unique number, so that the oracle cannot take a word of a
 * message for a name.
 */
export class Author {
  readonly random: SeededRandom;
  readonly stack: string;
  project: Project;
  /** The versions of the project that were deployed, oldest first. */
  readonly versions: Project[] = [];
  /** The ports and host names that the project has ever had. */
  readonly ports = new Set<number>();
  readonly hostNames = new Set<string>();
  /** The newest build of each image. */
  readonly builds = new Map<string, string>();
  readonly #firstPort: number;
  readonly #push: Push;
  readonly #imageVolumes = new Map<string, string | undefined>();
  #count = 0;

  constructor(random: SeededRandom, stack: string, firstPort: number, push: Push) {
    this.random = random;
    this.stack = stack;
    this.#firstPort = firstPort;
    this.#push = push;
    this.project = {
      services: [],
      variables: {},
      hasEnvFile: true,
      hasOverrideFile: false,
      files: {},
      volumeNames: {},
      networks: {},
    };
    const [db, web] = [this.service('db', OFFICIAL_IMAGE), this.service('web', PRIVATE_IMAGE)];
    db.mounts.push(this.mount('named'));
    db.ports.push({ published: this.port(), isLoopback: true });
    this.addVariable(db);
    web.hostNames.push(this.hostName());
    web.secrets.push(this.file('key'));
    this.addVariable(web);
    if (random.chance(0.5)) web.replicas = 2;
    if (random.chance(0.7)) web.mounts.push(this.mount());
    this.project.services.push(db, web);
  }

  name(prefix: string): string {
    return `${prefix}${++this.#count}`;
  }

  /** Returns the value of a variable or the content of a file, neither of which a command may print. */
  value(): string {
    return this.name('value-');
  }

  port(): number {
    if (this.ports.size === PORTS_PER_STACK) throw new RangeError('too many edits for one seed');
    const port = this.#firstPort + this.ports.size;
    this.ports.add(port);
    return port;
  }

  hostName(): string {
    const name = `${this.name('site')}.${this.stack}.test`;
    this.hostNames.add(name);
    return name;
  }

  /** Adds a file to the project, and returns its name. */
  file(prefix: string): string {
    const name = this.name(prefix);
    this.project.files[name] = this.value();
    return name;
  }

  mount(
    kind: Mount['kind'] = this.random.pick(['named', 'bind', 'anonymous']),
    path: string = this.name('/data'),
  ): Mount {
    const source = this.name(kind === 'bind' ? 'dir' : 'vol');
    if (kind === 'bind' && this.random.chance(0.5))
      this.project.files[`${source}/${SEED_FILE}`] = this.value();
    return { kind, source, path };
  }

  /** Adds a variable whose value is in `.env`. */
  addVariable(service: Service): void {
    const name = this.name('VAR');
    this.project.variables[name] = this.value();
    service.environment[name] = this.random.pick([`\${${name}}`, `\${${name}}`, null]);
  }

  service(prefix: string, repository: string): Service {
    return {
      name: this.name(prefix),
      image: this.image(repository, this.random.chance(0.2) ? this.name('/data') : undefined),
      mounts: [],
      ports: [],
      networks: [],
      hostNames: [],
      environment: {},
      secrets: [],
      settings: [],
    };
  }

  /** Pushes an image with a new tag, and returns its reference. */
  image(repository: string, volume: string | undefined): string {
    const reference = `${repository}:${this.name(`${this.stack}-v`)}`;
    this.push(reference, volume);
    return reference;
  }

  /** Pushes a successor of an image that cannot be downloaded, and returns its reference. */
  brokenImage(reference: string, layerStatus: number): string {
    const tag = this.name(`${this.stack}-v`);
    this.#push(tag, this.imageVolume(reference), layerStatus);
    return `${reference.slice(0, reference.lastIndexOf(':'))}:${tag}`;
  }

  /** Pushes a new build of an image. */
  push(reference: string, volume: string | undefined): void {
    this.#imageVolumes.set(reference, volume);
    this.builds.set(reference, this.#push(reference.slice(reference.lastIndexOf(':') + 1), volume));
  }

  imageVolume(reference: string): string | undefined {
    return this.#imageVolumes.get(reference);
  }
}
