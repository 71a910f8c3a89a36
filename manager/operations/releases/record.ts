// Converts a plan to the records that the store keeps.
import {
  Release,
  type ReleaseService,
  type ReleaseSource,
  ReleaseSpec,
  type ServiceSpec,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { newId } from '../../../shared/ids.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import type { Random } from '../../../shared/random.ts';
import { createAction } from '../../store/tables.ts';
import type { ReadView, Writer } from '../../store/types.ts';
import { splitActions } from '../../store/writer.ts';
import { declaredSpec } from './history.ts';
import type { Plan } from './plan.ts';

export type ReleaseFields = Pick<
  Release,
  'number' | 'author' | 'note' | 'timeoutMs' | 'expiresAtMs'
> &
  Partial<Pick<Release, 'allowDowntime' | 'isReviewed' | 'expiresVolumes'>>;

export const releaseId = (stack: string, number: number): string => `${stack}/${number}`;
/** Returns the id of the record with the copy of a config or a network. */
export const copyRecordId = (stack: string, objectId: string): string => `${stack}/${objectId}`;

/** Builds the releases of one stack, and collects the shared records that the store does not have yet. */
export class Recorder {
  readonly #view: ReadView;
  readonly #random: Random;
  readonly #stack: string;
  readonly #byName: Map<string | undefined, ReleaseSpec[]>;
  readonly #added = new Map<string, ReleaseSpec>();

  constructor(view: ReadView, random: Random, stack: string) {
    this.#view = view;
    this.#random = random;
    this.#stack = stack;
    this.#byName = Map.groupBy(
      view.byKey('releaseSpec', 'stack', stack),
      (one) => one.service?.name,
    );
  }

  release({ entries, ...plan }: Plan, fields: ReleaseFields): Release {
    const stack = this.#stack;
    const services = entries.map(
      ({ live, spec, undoSpec, ...entry }): ReleaseService => ({
        ...entry,
        serviceId: live?.id ?? '',
        specId: this.idOf(spec),
        baseSpecId: this.idOf(declaredSpec(live)),
        undoSpecId: this.idOf(undoSpec),
        applied: 0,
      }),
    );
    const id = releaseId(stack, fields.number);
    const carries = (plan.carries ?? []).map((one) => ({ ...one, id: newId(this.#random) }));
    return Release.fromPartial({
      id,
      stack,
      state: 'deploying',
      ...plan,
      ...fields,
      services,
      carries,
    });
  }

  /**
   * Writes `earlier` and the new records, and then `last` in one transaction. Everything is one transaction unless it is
   * too large. The leader collects the records that an interrupted call leaves behind.
   */
  async write(
    writer: Writer,
    earlier: readonly StoreAction[],
    last: readonly StoreAction[],
  ): Promise<void> {
    const records = [...this.#added.values()].map((one) => createAction('releaseSpec', one));
    const batches = splitActions([...earlier, ...records]);
    const tail = batches.pop() ?? [];
    for (const batch of batches) await writer.write(batch);
    await writer.write([...tail, ...last]);
  }

  /** Returns the id of the record with a source, which `write` stores if it is new. */
  sourceIdOf(source: ReleaseSource): string {
    const found = this.#byName.get(undefined)?.find((record) => sameValue(record.source, source));
    if (found !== undefined) return found.id;
    const id = newId(this.#random);
    this.#added.set(id, { ...ReleaseSpec.create(), id, stack: this.#stack, source });
    return id;
  }

  /** Returns the id of the record with a spec, which `write` stores if it is new. */
  idOf(service: ServiceSpec | undefined): string {
    if (service === undefined) return '';
    const stack = this.#stack;
    // A spec that is already recorded can lack the copies of its networks.
    this.#copyNetworks(service);
    const known = this.#byName.get(service.name) ?? [];
    const found = known.find((record) => sameValue(record.service, service));
    if (found !== undefined) return found.id;
    const record = { ...ReleaseSpec.create(), id: newId(this.#random), stack, service };
    this.#byName.set(service.name, [...known, record]);
    // A config's copy precedes the spec, so that a stored spec always has its copies.
    for (const { configId } of service.task?.container?.configs ?? []) {
      const id = copyRecordId(stack, configId);
      const config = this.#view.get('config', configId)?.spec;
      if (config !== undefined && this.#view.get('releaseSpec', id) === undefined)
        this.#added.set(id, { ...ReleaseSpec.create(), id, stack, config });
    }
    this.#added.set(record.id, record);
    return record.id;
  }

  #copyNetworks({ task }: ServiceSpec): void {
    const [view, stack] = [this.#view, this.#stack];
    for (const { target } of task?.networks ?? []) {
      const id = copyRecordId(stack, target);
      const network = view.get('network', target)?.spec;
      if (network === undefined || this.#added.has(id) || view.get('releaseSpec', id)) continue;
      this.#added.set(id, { ...ReleaseSpec.create(), id, stack, network });
    }
  }
}
