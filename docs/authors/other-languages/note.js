// The resource type `note` in JavaScript: a file with a text. It has only the seven required exports.
//
//     jco componentize note.js --wit wit --world-name resource-type --disable all -o note.wasm

import { read as readParameter } from 'runtime:module/parameters@1.1.0';
import { Object as FileObject } from 'runtime:host/files@1.1.0';

const MAX_BYTES = 4096;

const encode = (text) => new TextEncoder().encode(text);

// The main records of the contract end with `more`, for the fields of later versions.
const extensible = (fields) => ({ ...fields, more: [] });

const attribute = (name, attributeFlags, doc) =>
  extensible({ name, aliases: [], typeJson: '"string"', attributeFlags, doc });

function readAttribute(name) {
  try {
    return JSON.parse(readParameter(name));
  } catch {
    throw { tag: 'parameter' };
  }
}

function checkText(text) {
  if (typeof text !== 'string' || encode(text).length > MAX_BYTES) {
    const message = '`text` must be at most 4,096 bytes';
    throw { tag: 'invalid', val: [{ attribute: 'text', message }] };
  }
  return text;
}

function footprint(path) {
  const effect = { domain: 'path', key: encode(path), actions: ['read', 'write'] };
  return { claims: [], effects: [effect], affectedPaths: [encode(path)] };
}

export const definition = {
  describe: () =>
    extensible({
      typeName: 'note',
      schemaVersion: 1,
      summary: 'A file with a text.',
      attributes: [
        attribute('path', { required: true, identity: true }, 'Absolute path of the file.'),
        attribute('text', { required: true }, 'Content of the file.'),
      ],
      blocks: [],
      outputs: [],
      capabilities: ['read', 'write'].map((action) =>
        extensible({ interfaceName: 'files', action, scope: '/srv/**', reason: `to ${action} it` }),
      ),
      selectors: { equality: [], replace: [], replaceWhen: [], configuration: [], drift: [] },
      hasProviders: false,
      holdsData: false,
    }),

  identity: () => footprint(readAttribute('path')),

  compile() {
    const desired = { path: readAttribute('path'), text: checkText(readAttribute('text')) };
    return { desired: JSON.stringify(desired), assets: [], warnings: [] };
  },

  validate(json) {
    const desired = JSON.parse(json);
    checkText(desired.text);
    return extensible({
      footprint: footprint(desired.path),
      capabilities: ['files.read', 'files.write'],
      assets: [],
      sensitive: false,
      acceptsRefresh: false,
      onlyRefreshed: false,
      timeoutMs: 30_000n,
      prerequisites: [],
      queries: [],
      runs: [],
      needs: {},
    });
  },
};

// Calls `use` with a handle on the file, and true if it exists. Converts errors of the host.
function onFile(desired, effectClass, use) {
  try {
    const file = FileObject.open(encode(desired.path));
    return use(file, file.observe({}) !== undefined);
  } catch (error) {
    const message = `cannot use the file: ${error.payload?.tag ?? error}`;
    const diagnostic = { attribute: 'path', message };
    throw { tag: 'failed', val: { effectClass, diagnostic } };
  }
}

const read = (desired) =>
  onFile(desired, 'before-change', (file, exists) => (exists ? file.read(0n, MAX_BYTES + 1) : null));

function changes(desired, content) {
  if (content?.join() === encode(desired.text).join()) return [];
  return [{ attribute: 'text', after: JSON.stringify(desired.text), reason: 'it differs' }];
}

class Work {
  constructor(desired) {
    this.desired = desired;
  }

  apply() {
    const content = { tag: 'inline', val: encode(this.desired.text) };
    onFile(this.desired, 'unknown-outcome', (file) => file.stage(content, {}).commit());
    return extensible({ executed: false, handledRefresh: false, unchanged: false });
  }

  verify() {
    const left = changes(this.desired, read(this.desired));
    return left.length ? { tag: 'not-converged', val: left } : { tag: 'converged' };
  }
}

export const lifecycle = {
  Work,

  check(json) {
    const desired = JSON.parse(json);
    const content = read(desired);
    const needed = changes(desired, content);
    if (!needed.length) return { tag: 'in-sync', val: { refreshable: false } };
    const action = content === null ? 'create' : 'update';
    const work = new Work(desired);
    const val = extensible({ action, changes: needed, work, requests: [], handlesRefresh: false, planned: [] });
    return { tag: 'needs-apply', val };
  },
};
