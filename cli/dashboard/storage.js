// Values that survive a reload. If the browser blocks storage, they last until then.

/** @param {() => Storage} storage @param {string} key */
function stored(storage, key) {
  let value = "";
  try {
    value = storage().getItem(key) ?? "";
  } catch (error) {
    console.warn(`cannot read ${key}`, error);
  }
  return {
    get: () => value,
    /** @param {string} next */
    set(next) {
      value = next;
      try {
        storage().setItem(key, next);
      } catch (error) {
        console.warn(`cannot store ${key}`, error);
      }
    },
  };
}

/** The bearer token, private to this tab. A proxy may serve several nodes on one origin. */
export const token = stored(() => sessionStorage, `convoke.token:${location.pathname}`);
/** The results that the user has not dismissed, as JSON. */
export const notices = stored(() => sessionStorage, `convoke.notices:${location.pathname}`);
export const theme = stored(() => localStorage, "convoke.theme");
