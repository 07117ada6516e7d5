// Browsers refuse to start a worker from a file: URL, but they load scripts from there. So load the search worker as a script, which
// hooks.py has wrapped in a function, and start it from memory.
if (location.protocol === "file:") {
  const NativeWorker = Worker;
  window.Worker = class extends EventTarget {
    constructor(url) {
      super();
      const script = document.createElement("script");
      script.src = url.replace(/\.js$/, ".inline.js");
      this.started = new Promise((resolve) => {
        script.onload = () => {
          const worker = new NativeWorker(URL.createObjectURL(new Blob([`(${searchWorker})()`])));
          worker.onmessage = ({ data }) => this.dispatchEvent(new MessageEvent("message", { data }));
          resolve(worker);
        };
      });
      document.head.append(script);
    }

    postMessage(message) {
      this.started.then((worker) => worker.postMessage(message));
    }
  };
}
