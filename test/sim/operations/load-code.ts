import { loaderOf } from '../load-code.ts';
import type { Code } from './world/environment.ts';

export const loadCode = loaderOf<Code>('test/sim/operations/code.ts');
