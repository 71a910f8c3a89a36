// Groups Traefik's labels into routers, services and middlewares, and tracks which labels have been translated.

/** A service, or a container that would become one. */
export type Workload = Readonly<{
  /** The name in the cluster, such as `shop_web`. */
  name: string;
  /** The stack or Compose project, or an empty string. */
  stack: string;
  /** The name in the Compose file, such as `web`. */
  key: string;
  /** The labels of the service and of its containers. */
  labels: Readonly<Record<string, string>>;
  /** Further names under which other containers reach it. */
  aliases: readonly string[];
}>;

type Label = Readonly<{ owner: Workload; name: string }>;

type Kind = 'routers' | 'services' | 'middlewares';

const SECTION = /^traefik\.http\.(routers|services|middlewares)\.([^.]+)\.(.+)$/is;
/** Labels that only control how Traefik finds the containers. */
const DISCOVERY = /^traefik\.(enable|(docker|swarm)\.(network|lbswarm))$/i;

/** The labels of one router, service or middleware. Keys are in lowercase and lack the section's prefix. */
export class Section {
  readonly owner: Workload;
  readonly name: string;
  readonly #labels = new Map<string, string>();
  readonly #read = new Set<string>();

  constructor(owner: Workload, name: string) {
    this.owner = owner;
    this.name = name;
  }

  get keys(): string[] {
    return [...this.#labels.keys()];
  }

  /** The keys that nothing has read. */
  get unread(): string[] {
    return this.keys.filter((key) => !this.#read.has(key));
  }

  add(key: string, label: string): void {
    this.#labels.set(key, label);
  }

  label(key: string): Label {
    return { owner: this.owner, name: this.#labels.get(key) ?? key };
  }

  /** Returns a value without marking it as read. */
  peek(key: string): string | undefined {
    const label = this.#labels.get(key);
    return label === undefined ? undefined : this.owner.labels[label]?.trim();
  }

  text(key: string): string | undefined {
    this.#read.add(key);
    return this.peek(key);
  }

  flag(key: string): boolean {
    return /^(true|t|1)$/i.test(this.text(key) ?? '');
  }

  list(key: string): string[] {
    return (this.text(key) ?? '')
      .split(',')
      .map((each) => each.trim())
      .filter((each) => each !== '');
  }

  /** Reads a key and all keys below it. Reports whether there are any. */
  readAll(prefix: string): boolean {
    const keys = this.keys.filter((key) => key === prefix || key.startsWith(`${prefix}.`));
    for (const key of keys) this.#read.add(key);
    return keys.length > 0;
  }
}

/** The sections of all workloads that Traefik does not ignore. */
export class Sections {
  readonly workloads: readonly Workload[];
  /** Labels outside the sections, such as those of TCP routers or of Traefik 1. */
  readonly #others: Label[] = [];
  readonly #byKind: Record<Kind, Map<string, Section[]>> = {
    routers: new Map(),
    services: new Map(),
    middlewares: new Map(),
  };

  constructor(workloads: readonly Workload[]) {
    this.workloads = workloads;
    for (const owner of workloads.filter(isEnabled)) {
      for (const label of Object.keys(owner.labels).filter(isTraefikLabel).sort()) {
        const [, kind, name = '', key = ''] = SECTION.exec(label) ?? [];
        if (kind !== undefined) {
          this.#open(kind.toLowerCase() as Kind, name, owner).add(key.toLowerCase(), label);
        } else if (!DISCOVERY.test(label)) {
          this.#others.push({ owner, name: label });
        }
      }
    }
  }

  all(kind: Kind): Section[] {
    return [...this.#byKind[kind].values()].flat();
  }

  of(kind: Kind, workload: Workload): Section[] {
    return this.all(kind).filter(({ owner }) => owner === workload);
  }

  /** Returns the labels that the translation has not used. */
  unreadLabels(): Label[] {
    const sections = [...this.all('routers'), ...this.all('services'), ...this.all('middlewares')];
    return [
      ...this.#others,
      ...sections.flatMap((each) => each.unread.map((key) => each.label(key))),
    ];
  }

  /** Returns the section that a reference such as `auth@swarm` names, unless labels do not define it unambiguously. */
  find(kind: Kind, reference: string, from: Workload): Section | undefined {
    const found = this.#byKind[kind].get(reference.replace(/@(docker|swarm)$/, '')) ?? [];
    const [first] = found;
    const isUnique =
      found.length === 1 || (kind === 'middlewares' && new Set(found.map(definitionOf)).size === 1);
    return found.find(({ owner }) => owner === from) ?? (isUnique ? first : undefined);
  }

  #open(kind: Kind, name: string, owner: Workload): Section {
    const sections = this.#byKind[kind].get(name) ?? [];
    this.#byKind[kind].set(name, sections);
    const last = sections.at(-1);
    if (last?.owner === owner) return last;
    const section = new Section(owner, name);
    sections.push(section);
    return section;
  }
}

export function isTraefikLabel(label: string): boolean {
  return /^traefik\./i.test(label);
}

function isEnabled({ labels }: Workload): boolean {
  return !/^(false|f|0)$/i.test(labels['traefik.enable']?.trim() ?? '');
}

function definitionOf(section: Section): string {
  return JSON.stringify(section.keys.sort().map((key) => [key, section.peek(key)]));
}
