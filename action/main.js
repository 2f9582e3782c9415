// Starts the script `run`. Only an Action in JavaScript or in a container can have a post step.
const { spawn } = require('node:child_process');
const { join } = require('node:path');

function run(command) {
  const script = spawn('bash', [join(__dirname, 'run'), command], { stdio: ['ignore', 'inherit', 'inherit'] });
  // When a job is canceled, the runner signals only this process.
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => script.kill('SIGTERM'));
  script.on('exit', (code) => process.exit(code ?? 1));
}

module.exports = run;
if (require.main === module) run('create');
