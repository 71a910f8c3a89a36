import type { Container } from '../../runtime/types.ts';
import type { FindContainer } from './container-config.ts';

/** Returns a function that finds a container by full id, exact name or unique id prefix. */
export function finder(containers: readonly Container[]): FindContainer {
  return (reference) => {
    const wanted = reference.replace(/^\//, '');
    const configs = containers.map(({ config }) => config);
    const exact = configs.find(({ id, name }) => id === wanted || name === wanted);
    const [first, second] = wanted === '' ? [] : configs.filter(({ id }) => id.startsWith(wanted));
    return exact ?? (second === undefined ? first : undefined);
  };
}
