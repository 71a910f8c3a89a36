import { hash } from 'node:crypto';
import { signed } from '../../../../../shared/aws/io/signature.ts';
import type { ShoalError } from '../../../../../shared/errors.ts';
import { asString } from '../../../../../shared/json/fields.ts';
import { isOn, withScheme } from '../../../../../shared/model/logging/http-log-options.ts';
import { eventPattern } from '../../../../../shared/model/logging/log-event-pattern.ts';
import type { Destination } from '../../io/destination.ts';
import { LineJoiner } from '../../line-joiner.ts';
import type { Origin } from '../../origin.ts';
import { eventStarts } from '../event-starts.ts';
import { AWS_EVENT_BYTES, awsBatches, awsEncoder, type Options } from '../events.ts';
import { Expiring } from '../expiring.ts';
import { type AwsAccount, containerKeys } from './aws-account.ts';
import { type CloudHost, REJECTED } from './cloud-host.ts';
import { responseError } from './exchange.ts';

type Failure = Readonly<{ type: string; error: ShoalError }>;

const NOT_FOUND = 'ResourceNotFoundException';
const EXISTS = 'ResourceAlreadyExistsException';

export function awslogs(
  origin: Origin,
  options: Options,
  host: CloudHost,
  account: AwsAccount,
): Destination {
  const pattern = eventPattern(options);
  const starts = typeof pattern === 'function' ? eventStarts(pattern, host.log) : undefined;
  const path = options['awslogs-credentials-endpoint'];
  const keys = path ? new Expiring(host.clock, () => containerKeys(host, path)) : account.keys;
  const name = options['awslogs-stream'] || (options.tag ? origin.tag : origin.containerId);
  return {
    encode: awsEncoder,
    transport: new LogStream(name, options, host, { ...account, keys }),
    joiner: new LineJoiner(AWS_EVENT_BYTES, starts),
    holdMs: Number(options['awslogs-force-flush-interval-seconds'] || 5) * 1_000,
  };
}

/** A CloudWatch Logs stream. It is created for the first line, and recreated if it is deleted. */
class LogStream {
  readonly #names: Readonly<{ logGroupName: string; logStreamName: string }>;
  readonly #options: Options;
  readonly #host: CloudHost;
  readonly #account: AwsAccount;
  #exists = false;

  constructor(name: string, options: Options, host: CloudHost, account: AwsAccount) {
    this.#names = { logGroupName: options['awslogs-group'] ?? '', logStreamName: name };
    this.#options = options;
    this.#host = host;
    this.#account = account;
  }

  async send(packets: readonly Uint8Array[]): Promise<void> {
    for (const logEvents of awsBatches(packets)) {
      if (!this.#exists && isOn(this.#options['awslogs-create-stream'] || 'true'))
        await this.#create();
      const failure = await this.#call('PutLogEvents', { ...this.#names, logEvents });
      this.#exists = failure?.type !== NOT_FOUND;
      if (failure === undefined) continue;
      if (failure.type !== 'InvalidParameterException') throw failure.error;
      this.#host.log.warn(REJECTED, { error: failure.error.message });
    }
  }

  async #create(): Promise<void> {
    let failure = await this.#call('CreateLogStream', this.#names);
    if (failure?.type === NOT_FOUND && isOn(this.#options['awslogs-create-group'])) {
      failure =
        (await this.#call('CreateLogGroup', { logGroupName: this.#names.logGroupName })) ??
        (await this.#call('CreateLogStream', this.#names));
    }
    if (failure !== undefined) throw failure.error;
  }

  /** Calls a CloudWatch Logs action. Returns undefined on success or if the resource to create already exists. */
  async #call(action: string, input: object): Promise<Failure | undefined> {
    const { addresses, clock, remote, log } = this.#host;
    const { 'awslogs-endpoint': endpoint, 'awslogs-format': format } = this.#options;
    const region = this.#options['awslogs-region'] || (await this.#account.region.get());
    const keys = await this.#account.keys.get();
    const url = new URL(withScheme(endpoint || addresses.awsLogs(region)));
    const body = JSON.stringify(input);
    const request = {
      service: 'logs',
      method: 'POST',
      host: url.host,
      path: url.pathname,
      query: {},
      headers: {
        'content-type': 'application/x-amz-json-1.1',
        'x-amz-target': `Logs_20140328.${action}`,
        ...(format && { 'x-amzn-logs-format': format }),
      },
      bodyHash: hash('sha256', body),
      atMs: clock.now(),
    };
    const { headers } = await signed(request, region, keys);
    const answer = await remote(url.href, { method: 'POST', headers, body });
    const { __type, rejectedLogEventsInfo: rejected } = answer.fields;
    if (rejected)
      log.warn(REJECTED, {
        error: 'the log event timestamps are too far in the past or in the future',
      });
    const type = asString(__type).replace(/^.*#/, '');
    if (answer.status === 200 || type === EXISTS) return undefined;
    if (answer.status === 403 || /Token|Signature|Client|Denied/.test(type))
      this.#account.keys.forget();
    return {
      type,
      error: responseError(`CloudWatch Logs (${action})`, answer, [keys.secret, keys.sessionToken]),
    };
  }
}
