// Checks that the example's site serves on Shoal, and has every upload that it has acknowledged.

import { Site, type Upload } from '../examples/django/site.ts';
import { until } from '../support/until.ts';

export class Visitor {
  readonly #site: Site;
  readonly #timeoutMs: number;
  readonly #uploads: Upload[] = [];

  /** `address` is that of any host, because every node serves the published port. */
  constructor(address: string, timeoutMs: number) {
    this.#site = new Site(address, 'port');
    this.#timeoutMs = timeoutMs;
  }

  /** Uploads a file, and waits until the site has all uploads with the results of their jobs. That needs every service. */
  async visit(): Promise<void> {
    const upload = () => this.#site.upload();
    this.#uploads.push(await until('the site to accept an upload', upload, this.#timeoutMs));
    const isComplete = async () => {
      const missing = await this.#site.missing(this.#uploads);
      if (missing.length > 0) throw new Error(`it lacks ${missing.join(', ')}`);
      return true;
    };
    await until('the site to have all uploads', isComplete, this.#timeoutMs);
  }
}
