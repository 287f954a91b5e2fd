import { runPortable } from './portable.js'
import { runServer } from './server.js'

async function main(): Promise<void> {
  await runServer()
  process.stdout.write(JSON.stringify(await runPortable()))
}

void main()
