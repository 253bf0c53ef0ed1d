// Prepares a query for the theme's search worker, so that a pasted message finds its page. The theme would take each
// word for a prefix, "on" and "a" too, and colons and hyphens for operators. A word with a weight stays as it is.
// The worker drops escapes, so a wildcard stands for a hyphen.
const QUERY = 2;
const postToWorker = Worker.prototype.postMessage;

Worker.prototype.postMessage = function (message) {
  if (message.type !== QUERY) return postToWorker.call(this, message);
  const words = message.data.match(/[\w-]*\w(\.\w+)*/g) ?? [];
  const terms = words.map((word, index) => {
    const mayBeUnfinished = index === words.length - 1 && word.length > 2;
    return word.replace(/-+/g, "*") + (mayBeUnfinished ? "" : "^1");
  });
  return postToWorker.call(this, { ...message, data: terms.join(" ") });
};
