/** Entry point of `npm run kv`. */

import packageJson from '../../../package.json' with { type: 'json' }
import { createProgram } from '../../../tools/support/arguments.ts'
import { addKeyCommands } from './cli/keys.ts'
import { addGlobalOptions } from './cli/options.ts'
import { runProgram } from './cli/program.ts'
import { addStartCommand } from './cli/start.ts'
import { addStatusCommand } from './cli/status.ts'
import { addUpCommand } from './cli/up.ts'
import { addWatchCommand } from './cli/watch.ts'

const program = createProgram('kv')
  .description('A key-value store replicated with Raft. To try it, run: npm run kv -- up')
  .version(packageJson.version)
addGlobalOptions(program)
addUpCommand(program)
addStartCommand(program)
addKeyCommands(program)
addStatusCommand(program)
addWatchCommand(program)

// These are separate programs in the repository. A bundled build does not include them.
if (process.argv[1]?.endsWith('.ts')) {
  program
    .command('soak', 'run a service on the packed tarball through deployments and faults', {
      executableFile: './test/chaos/soak/main.ts',
    })
    .command('chaos', 'inject faults under load and check linearizability', {
      executableFile: './test/chaos/main.ts',
    })
}

void runProgram(program).finally(() => {
  // Setting the exit code is not enough for a node that has failed, because pm2 keeps the event loop running.
  if (program.args[0] === 'start' && process.exitCode) process.exit()
})
