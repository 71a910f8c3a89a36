// Asks a manager about images.

import { messageOf } from '../../errors.ts';
import type { PullPolicy } from '../compose/pull-policy.ts';
import { type FoundImage, findImage } from '../steps/apply.ts';
import { type ClusterReader, statusOfError } from './client.ts';

/** Why a lookup has failed. */
export type Problem = Readonly<{ problem: string }>;

/** `isLocal` is set for an image that was built or loaded in the cluster. */
export type CurrentImage = FoundImage & Readonly<{ isLocal: boolean }>;

type Distribution = Readonly<{
  Descriptor: Readonly<{ digest: string }>;
  Platforms?: FoundImage['platforms'] | null;
  Local?: boolean;
}>;

/** A deployment converts its file several times, and services share images, so each request is sent once. */
export class ImageLookups {
  readonly #api: ClusterReader;
  readonly #responses = new Map<string, Promise<unknown>>();

  constructor(api: ClusterReader) {
    this.#api = api;
  }

  /** Returns the digest and the platforms of a tag. A registry can count this request as a pull. */
  resolve(tag: string): Promise<FoundImage | Problem> {
    return this.#once(`resolve ${tag}`, async () => {
      let problem = 'the registry has returned no digest';
      const found = await findImage(this.#api, tag, (error) => {
        problem = messageOf(error);
      });
      return found ?? { problem };
    });
  }

  /** Returns the digest of a tag without a pull. `digest` omits the platforms of a registry's image, and `nodes` asks no registry. */
  current(tag: string, lookup: 'digest' | 'nodes'): Promise<CurrentImage | Problem> {
    return this.#get(`/distribution/${tag}/json?lookup=${lookup}`, (found: Distribution) => ({
      name: `${tag}@${found.Descriptor.digest}`,
      platforms: found.Platforms ?? [],
      isLocal: found.Local === true,
    }));
  }

  /** Reports whether a node has an image, or a registry if the policy allows a pull. */
  async exists(image: string, policy: PullPolicy | undefined): Promise<boolean> {
    // A build cannot produce a given digest.
    if (image.includes('@')) return true;
    return 'name' in (await this.current(image, policy === 'never' ? 'nodes' : 'digest'));
  }

  /** Returns the paths that an image declares with `VOLUME`. */
  volumes(image: string): Promise<Readonly<{ paths: readonly string[] }> | Problem> {
    return this.#get(`/distribution/${image}/volumes`, (found: { Volumes: string[] }) => ({
      paths: found.Volumes,
    }));
  }

  #get<Json, T>(path: string, read: (json: Json) => T): Promise<T | Problem> {
    return this.#once(path, () =>
      this.#api.get<Json>(path).then(read, (error: unknown) => {
        if (statusOfError(error) === undefined) throw error;
        return { problem: messageOf(error) };
      }),
    );
  }

  #once<T>(key: string, send: () => Promise<T>): Promise<T> {
    const response = this.#responses.get(key) ?? send();
    this.#responses.set(key, response);
    return response as Promise<T>;
  }
}
