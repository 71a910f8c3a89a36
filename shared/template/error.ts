import { ShoalError } from '../errors.ts';

export function templateError(problem: string): ShoalError {
  return new ShoalError('invalid-argument', `template: ${problem}`);
}
