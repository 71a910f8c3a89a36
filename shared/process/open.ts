// The dependency injection functions that the open.ts files of shoald and the manager use.

import 'reflect-metadata'; // The tsyringe library requires this polyfill to load.
import { container, type InjectionToken, instanceCachingFactory } from 'tsyringe';

/** Creates the key of a component. The key carries the component's type through `provide` and `resolve`. */
export const token = <T>(name: string) => Symbol(name) as InjectionToken<T>;

/** Registers the factory of a component. It runs once, when the component is first resolved. */
export function provide<T>(key: InjectionToken<T>, create: () => NoInfer<T>): void {
  container.register(key, { useFactory: instanceCachingFactory(create) });
}

export const resolve = <T>(key: InjectionToken<T>): T => container.resolve(key);
