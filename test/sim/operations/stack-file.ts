import type { ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import type { SeededRandom } from '../random.ts';
import { type SpecOptions, stackSpec } from './specs.ts';

export const TEAM = 'a';

/** The Compose file of a random run. The operator edits it, and deploys `specs()`. */
export class StackFile {
  readonly versions = { db: 1, sql: 1, web: 1, files: 1 };
  /** The service whose present version fails, or `step` for the migration of `web`. */
  broken: keyof StackFile['versions'] | 'step' | undefined;
  /** The names under which the single database and the file server are declared. */
  readonly names = { sql: 'sql', files: 'files' };
  /** Each number gives the single database a new volume. */
  sqlVolume = 1;
  webReplicas = 3;
  readonly #sqlPolicy: string;
  readonly #webOrder: 'start-first' | 'stop-first';
  readonly #dbParallelism: number;

  constructor(random: SeededRandom) {
    this.#sqlPolicy = random.pick(['prefer', 'follow']);
    this.#webOrder = random.pick(['start-first', 'stop-first'] as const);
    this.#dbParallelism = random.pick([1, 1, 1, 2]);
  }

  specs(): ServiceSpec[] {
    const spec = (key: keyof StackFile['versions'], name: string, options: SpecOptions) => {
      const image = `${key}:${this.broken === key ? 'bad' : ''}${this.versions[key]}`;
      return stackSpec(name, image, { ...options, labels: { team: TEAM, ...options.labels } });
    };
    const update = { parallelism: this.#dbParallelism, order: 'stop-first', monitorNs: 500e6 };
    const migration = { image: this.broken === 'step' ? 'migrate:bad' : 'migrate:1' };
    return [
      spec('db', 'db', {
        replicas: 3,
        data: ['db-{{.Task.Slot}}'],
        labels: { 'shoal.place-volume': 'follow' },
        update,
      }),
      spec('sql', this.names.sql, {
        data: [`sql${this.sqlVolume}`],
        labels: { 'shoal.place-volume': this.#sqlPolicy },
      }),
      spec('web', 'web', {
        replicas: this.webReplicas,
        order: this.#webOrder,
        preStart: { steps: [migration] },
        endpoint: { ports: [{ targetPort: 80, publishedPort: 8080 }] },
      }),
      spec('files', this.names.files, { replicas: 2, data: ['/srv/files'] }),
    ];
  }
}
