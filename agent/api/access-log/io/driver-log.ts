import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { HttpIngressSettings } from '../../../../shared/gen/shoal/v1/ingress.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { logRetention } from '../../../../shared/model/logging/log-driver.ts';
import type { LogForwarders } from '../../../containers/log-drivers/forwarders.ts';
import type { LogSource } from '../../../containers/runtime/types.ts';
import type { AccessRecord } from '../records.ts';
import { linesOf, RotatedLog } from './rotated-log.ts';

export type DriverLogOptions = Readonly<{
  forwarders: Pick<LogForwarders, 'follow' | 'release'>;
  /** The host's default log driver and options, which apply if the cluster's settings name the same driver. */
  defaults: Readonly<{ logDriver: string; logOptions: Readonly<Record<string, string>> }>;
}>;

/** The ID and name under which the log drivers send the access log. It fits into the 12 characters of the default tag. */
const NAME = 'shoal-access';

/** Buffers the access log for a log driver, as if a container had printed it. Calls must not overlap. */
export class DriverLog {
  readonly #directory: string;
  readonly #options: DriverLogOptions;
  #active: Readonly<{ source: LogSource; files: RotatedLog }> | undefined;

  constructor(directory: string, options: DriverLogOptions) {
    this.#directory = directory;
    this.#options = options;
  }

  /** Starts, changes or stops forwarding. Unsent lines from before a restart go to the first driver. */
  async configure(settings: HttpIngressSettings | undefined): Promise<void> {
    const { forwarders, defaults } = this.#options;
    const logDriver = settings?.accessLog ? settings.accessLogDriver : '';
    const inherited = logDriver === defaults.logDriver ? defaults.logOptions : {};
    const source: LogSource = {
      ...{ id: NAME, name: NAME, image: 'haproxy', imageId: '', createdAtMs: 0 },
      ...{ entrypoint: [], cmd: ['haproxy'], labels: {}, env: [] },
      logDriver,
      logOptions: { ...inherited, ...settings?.accessLogOptions },
    };
    if (sameValue(source, this.#active?.source)) return;
    if (this.#active !== undefined || logDriver === '') {
      this.#active = undefined;
      await forwarders.release(NAME);
      await rm(this.#directory, { recursive: true, force: true });
    }
    if (logDriver === '') return;
    this.#active = { source, files: await RotatedLog.open(join(this.#directory, 'logs')) };
    forwarders.follow(source, this.#directory);
  }

  async append(records: readonly AccessRecord[]): Promise<void> {
    if (this.#active === undefined) return;
    const { source, files } = this.#active;
    const { logMaxBytes, logMaxFiles } = logRetention(
      source.logDriver ?? '',
      source.logOptions ?? {},
    );
    await files.append(linesOf(records), logMaxBytes || Number.POSITIVE_INFINITY);
    while (files.files > Math.max(logMaxFiles, 1)) await files.removeOldestFile();
  }
}
