/** Properties that `await` and JSON.stringify() look up on any object. */
const PROBED = new Set(['then', 'toJSON']);

/**
 * Returns a `T` that has only the given members. Reading any other member throws, so a test fails at the line where
 * the code under test starts to depend on it. To omit an optional member of `T`, set it to `undefined`.
 *
 * `members` can be a class instance, and later changes to it are visible. Prefer a complete value, or a narrower
 * parameter type in the code under test, where that is practical.
 */
export function partialFake<T extends object>(
  members: NoInfer<{ [K in keyof T]?: T[K] | undefined }>,
): T {
  return new Proxy(members, {
    get(target, name) {
      if (typeof name === 'string' && !(name in target) && !PROBED.has(name)) {
        throw new Error(`the fake has no member "${name}": add it to the partialFake() call`);
      }
      const value: unknown = Reflect.get(target, name);
      // A class's methods need the instance as `this`, because a proxy has no private fields.
      const isMethod = typeof value === 'function' && !Object.hasOwn(target, name);
      return isMethod && name !== 'constructor' ? value.bind(target) : value;
    },
  }) as T;
}
