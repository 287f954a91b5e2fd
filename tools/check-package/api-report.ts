/** Compares the declarations in the tarball with the reports in test/package/api-report. */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { CompilerState, Extractor, ExtractorConfig, ExtractorLogLevel } from '@microsoft/api-extractor'
import { type Packed, repository } from './project.ts'

/** @param update - whether to rewrite the reports instead of failing on a difference */
export function checkApiReports({ staged }: Packed, update: boolean): void {
  // API Extractor would treat the chunks of an installed copy as other packages.
  const packageJson = join(staged, 'package.json')
  const { exports } = JSON.parse(readFileSync(packageJson, 'utf8')) as {
    exports: Record<string, string | { types: { require: string } }>
  }
  const silent = { default: { logLevel: ExtractorLogLevel.None } }
  const configs = Object.entries(exports).flatMap(([path, target]) =>
    typeof target === 'string'
      ? []
      : ExtractorConfig.prepare({
          configObjectFullPath: undefined,
          packageJsonFullPath: packageJson,
          configObject: {
            projectFolder: staged,
            mainEntryPointFilePath: join(packageJson, '..', target.types.require),
            compiler: { overrideTsconfig: { compilerOptions: { module: 'nodenext', types: ['node'] } } },
            newlineKind: 'lf',
            apiReport: {
              enabled: true,
              reportFileName: `quorate${path.slice(1).replaceAll('/', '-')}`,
              reportFolder: join(repository, 'test/package/api-report'),
              reportTempFolder: join(staged, 'api-report'),
            },
            // typedoc validates the comments, and that every referenced type is exported by some entry point.
            messages: { extractorMessageReporting: silent, tsdocMessageReporting: silent },
          },
        }),
  )
  const compilerState = CompilerState.create(configs[0] as ExtractorConfig, {
    additionalEntryPoints: configs.map((config) => config.mainEntryPointFilePath),
  })
  const problems: string[] = []
  for (const config of configs)
    Extractor.invoke(config, {
      compilerState,
      localBuild: update,
      printApiReportDiff: true,
      messageCallback(message) {
        if (message.logLevel === ExtractorLogLevel.Warning || message.logLevel === ExtractorLogLevel.Error)
          problems.push(message.text)
        message.handled = true
      },
    })
  if (!update && problems.length > 0)
    throw new Error(
      `${problems.join('\n')}\nIf the change is intended, run: npm run check:package -- api --update`,
    )
}
