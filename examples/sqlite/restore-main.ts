/** Usage: restore-main.ts <name> <empty directory> < backup */

import { restoreBackup } from 'quorate/node'

const [name = '', directory = ''] = process.argv.slice(2)
console.log(await restoreBackup({ name, directory, backup: process.stdin }))
