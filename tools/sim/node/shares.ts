import type { RunResult } from './run.ts'

/**
 * Returns the properties whose shares the summary of a batch shows. A property that does not apply to the run
 * is omitted.
 */
export function sharesOf({ config, coverage }: RunResult): Record<string, boolean> {
  return {
    'with machines and clients': coverage.has('client connected'),
    'with faults and the default limits and timeouts': config.hasDefaults,
    ...(config.load === null && {
      'with faults during the formation': config.disturbsFormation,
      'with successful calls during the faults': coverage.has('calls succeeded during the faults'),
      'with successful calls in their second half': coverage.has(
        'calls succeeded in the second half of the faults',
      ),
    }),
  }
}
