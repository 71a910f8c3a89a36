// Finds the cluster's settings that refer to a secret by its name.

import { isShoalError } from '../../../shared/errors.ts';
import type { Config } from '../../../shared/gen/shoal/v1/objects.ts';
import { SIGN_IN_LABEL } from '../../../shared/labels/names.ts';
import { isAlertSink } from '../../../shared/model/cluster/alert-sink.ts';
import { isSink, parseSink, secretsOf } from '../../integrations/events/settings.ts';
import { textData } from '../../model/secret-data.ts';
import type { ReadView } from '../../store/types.ts';
import { parseProvider } from '../access/provider.ts';

export type SecretUse = Readonly<{
  /** Completes the phrase "the cluster uses the secret for". */
  purpose: string;
  /** The step that the user has to take before the secret can be removed. */
  remedy: string;
  /** The config that has the setting, unless the cluster's spec has it. */
  config?: Config;
}>;

/** Returns the uses of a secret by DNS records, floating addresses, ACME, event sinks and sign-in. `isBackupSecret` covers the backup schedule. */
export function secretUses(view: ReadView, name: string): SecretUse[] {
  if (name === '') return [];
  const uses: SecretUse[] = [];
  const { dns, acme, floating } = view.cluster()?.spec ?? {};
  if (dns?.provider && dns.secret === name) {
    const remedy = 'give "shoal dns enable" another secret, or run "shoal dns disable"';
    uses.push({ purpose: 'DNS records', remedy });
  }
  for (const { address } of floating?.addresses.filter(({ secret }) => secret === name) ?? []) {
    const remedy = `give "shoal address add ${address}" another secret, or run "shoal address rm ${address}"`;
    uses.push({ purpose: `the floating address ${address}`, remedy });
  }
  if (acme?.directory && acme.eabSecret === name) {
    const remedy = 'give "shoal cert acme enable" another secret, or run "shoal cert acme disable"';
    uses.push({ purpose: 'the ACME account', remedy });
  }
  for (const config of view.all('config')) {
    const { spec } = config;
    if (spec === undefined) continue;
    const remedy = `run "shoal config rm ${spec.name}" first`;
    if (isSink(config) && ifValid(() => secretsOf(parseSink(textData(config)))).includes(name)) {
      uses.push(
        isAlertSink(config)
          ? { purpose: 'an alert sink', remedy: `run "shoal alert sink rm ${spec.name}"`, config }
          : { purpose: 'an event sink', remedy, config },
      );
    }
    const isProvider = spec.labels[SIGN_IN_LABEL] !== undefined;
    if (isProvider && ifValid(() => [parseProvider(textData(config)).clientSecret]).includes(name))
      uses.push({ purpose: 'sign-in', remedy, config });
  }
  return uses;
}

/** Returns the result of `parse`, or an empty list, because managers do not act on settings that cannot be parsed. */
export function ifValid<T>(parse: () => T[]): T[] {
  try {
    return parse();
  } catch (error) {
    if (isShoalError(error, 'invalid-argument')) return [];
    throw error;
  }
}
