// The site's search. It replaces the theme's worker, which knows neither synonyms nor the forms of a word, and favours
// long sections. Lunr scores one term at a time. This file adds the scores up, and groups the sections by page.
// hooks.py adds the synonyms to the theme's index, and gives each section a weight, keywords and the texts of its links.
importScripts("lunr.js");

const MESSAGE = { SETUP: 0, READY: 1, QUERY: 2, RESULT: 3 };
const FIELD_BOOSTS = { heading: 2, keywords: 2, links: 0.6, pageTitle: 0.8, body: 1 };
const SYNONYM_WEIGHT = 0.75;
const PREFIX_WEIGHT = 0.6;
/** The bonus of a section in which all neighbouring words of the query stand together, within that many terms. */
const PROXIMITY_BONUS = 0.6;
const PROXIMITY_TERMS = 3;
/** The bonus of a section whose heading has only words of the query. */
const HEADING_BONUS = 0.4;
/** The same for the title of a page, which is the main place for its subject. */
const TITLE_BONUS = 1;
const SECOND_SECTION_WEIGHT = 0.15;
const LONGEST_PHRASE = 4;
const MAX_QUERY_WORDS = 60;
const MAX_SECTIONS_PER_PAGE = 5;
const EXCERPT_WORDS = 40;
/** A name such as `retention.ms` or `group-too-slow` is one word. An HTML entity is none. */
const WORD = /(?<![&\w]|&#)[a-z\d]+(?:['._-]+[a-z\d]+)*/gi;

/** The stemmer would confuse these with "http", "ordering", "receive" and "contain". */
const STEM_EXCEPTIONS = /^(https|orders|receiver|container)s?$/;

/** The stems of words that say little about the page that a question needs. */
const VAGUE_WORDS = /^(barnaba|kafka|cluster|exampl|need|us|take|much|wai|best|possibl|same|multipl|exist|automat)$/;
const VAGUE_WEIGHT = 0.25;

const stems = new Map();
/** The stems of a word or phrase, joined by spaces, and the set of all that mean the same. */
const synonyms = new Map();
let sections, pages, index;

function stem(word) {
  if (!stems.has(word)) {
    const plain = word.toLowerCase().replace(/'s$/, "").replaceAll("'", "");
    const fixedStem = /^[a-z]+$/.test(plain) ? STEM_EXCEPTIONS.exec(plain)?.[1] : plain;
    stems.set(word, fixedStem ?? lunr.stemmer(new lunr.Token(plain)).toString());
  }
  return stems.get(word);
}

const splitWords = (text) => text.replace(/’|&#x27;/g, "'").match(WORD) ?? [];
const splitName = (word) => word.split(/[._-]+/);
const isStopWord = (word) => !lunr.stopWordFilter(word.toLowerCase());
const stripTags = (html) => html.replace(/<\/?code>/g, "").replace(/<[^>]*>/g, " ");

/** Returns the length of the longest entry of the synonyms that begins at `start`, in words, or 0. */
function synonymLength(wordStems, start) {
  let length = Math.min(LONGEST_PHRASE, wordStems.length - start);
  while (length && !synonyms.has(wordStems.slice(start, start + length).join(" "))) length--;
  return length;
}

/** Moves the second word of a known verb beside its first: "turn the backup on" becomes "turn on the backup". */
function joinVerbs(words) {
  const joined = [...words];
  words.forEach((word, end) => {
    if (!/^(up|on|off|back)$/i.test(word)) return;
    for (let start = end - 1; start >= Math.max(0, end - LONGEST_PHRASE); start--) {
      if (!synonyms.has(`${stem(joined[start])} ${stem(word)}`)) continue;
      joined.splice(start + 1, 0, ...joined.splice(end, 1));
      break;
    }
  });
  return joined;
}

/** Returns the terms under which a text is found: its words, the parts of its names, and known phrases. */
function indexTerms(text) {
  const words = joinVerbs(splitWords(text));
  const wordStems = words.map(stem);
  return words.flatMap((word, position) => {
    const length = synonymLength(wordStems, position);
    const parts = splitName(word);
    return [
      ...(isStopWord(word) && length !== 1 ? [] : [wordStems[position]]),
      ...(length > 1 ? [wordStems.slice(position, position + length).join(" ")] : []),
      ...(parts.length > 1 ? parts.filter((part) => !isStopWord(part)).map(stem) : []),
    ];
  });
}

function usualLength(field) {
  const lengths = sections.map((each) => each.fields[field].length).filter(Boolean);
  return lengths.reduce((sum, each) => sum + each, 0) / lengths.length;
}

function setUp({ config, docs }) {
  for (const group of config.synonyms) {
    const terms = group.map((phrase) => splitWords(phrase).map(stem).join(" "));
    for (const term of terms) synonyms.set(term, new Set([...(synonyms.get(term) ?? []), ...terms]));
  }
  sections = docs.map((each) => ({ ...each, page: each.location.split("#")[0], text: stripTags(each.text) }));
  pages = new Map(sections.filter((each) => each.page === each.location).map((each) => [each.page, each]));
  const builder = new lunr.Builder();
  builder.b(0.5);
  for (const [name, boost] of Object.entries(FIELD_BOOSTS)) builder.field(name, { boost });
  sections.forEach((section, id) => {
    section.fields = {
      heading: indexTerms(stripTags(section.title)),
      keywords: indexTerms(section.keywords),
      links: indexTerms(section.links),
      pageTitle: section.page === section.location ? [] : indexTerms(stripTags(pages.get(section.page).title)),
      body: indexTerms(section.text),
    };
    builder.add({ id, ...section.fields });
  });
  // Most sections have no keywords or links. In Lunr's own average they would make all others look too long.
  builder.calculateAverageFieldLengths = () => {
    builder.averageFieldLength = Object.fromEntries(Object.keys(FIELD_BOOSTS).map((name) => [name, usualLength(name)]));
  };
  index = builder.build();
}

/** Returns a map for each word or phrase of the query, with the terms that stand for it and their weights. */
function parseQuery(query) {
  const isKnown = (word) => stem(word) in index.invertedIndex || synonyms.has(stem(word));
  const words = joinVerbs(splitWords(query).slice(0, MAX_QUERY_WORDS)).flatMap((word) => (isKnown(word) ? word : splitName(word)));
  const wordStems = words.map(stem);
  const concepts = new Map();
  for (let position = 0, length; position < words.length; position += length || 1) {
    length = synonymLength(wordStems, position);
    if (!length && isStopWord(words[position])) continue;
    const term = wordStems.slice(position, position + (length || 1)).join(" ");
    const weights = new Map([...(synonyms.get(term) ?? [])].map((each) => [each, SYNONYM_WEIGHT]));
    const mayBeUnfinished = position === words.length - 1 && term.length > 2 && !isKnown(words[position]);
    if (mayBeUnfinished) for (const each of completeWord(words[position])) weights.set(each, PREFIX_WEIGHT);
    concepts.set(term, weights.set(term, 1));
  }
  return [...concepts.values()];
}

function completeWord(start) {
  const prefix = start.toLowerCase();
  return new Set([...stems].filter(([word]) => word.toLowerCase().startsWith(prefix)).map(([, each]) => each));
}

/** Returns the score of each section that has one of the terms, and how rare they are together. Lunr's own measure
 * of rarity is divided out, or a rare synonym would count for more than the word that the user typed. */
function scoreConcept(weights) {
  const scores = new Map();
  for (const [term, weight] of weights) {
    if (!(term in index.invertedIndex)) continue;
    const termRarity = lunr.idf(index.invertedIndex[term], sections.length);
    for (const { ref, score } of index.query((query) => query.term(term, { usePipeline: false }))) {
      scores.set(ref, Math.max(scores.get(ref) ?? 0, (weight * score) / termRarity));
    }
  }
  const isVague = [...weights].some(([term, weight]) => weight === 1 && VAGUE_WORDS.test(term));
  return { scores, rarity: scores.size && Math.log(1 + sections.length / scores.size) * (isVague ? VAGUE_WEIGHT : 1) };
}

function standTogether(terms, first, second) {
  const around = (position) => terms.slice(Math.max(0, position - PROXIMITY_TERMS), position + PROXIMITY_TERMS + 1);
  return terms.some((term, position) => first.has(term) && around(position).some((each) => second.has(each)));
}

/** Returns a factor for a section that is about the query, rather than having its words here and there. */
function relevance({ fields, page, location }, concepts) {
  const pairs = concepts.slice(1).map((second, position) => [concepts[position], second]);
  const close = pairs.filter((pair) => Object.values(fields).some((terms) => standTogether(terms, ...pair)));
  const asked = fields.heading.filter((term) => concepts.some((each) => each.has(term)));
  const proximity = close.length / (pairs.length || 1);
  const headingBonus = page === location ? TITLE_BONUS : HEADING_BONUS;
  return 1 + PROXIMITY_BONUS * proximity + (headingBonus * asked.length) / (fields.heading.length || 1);
}

/** Returns the matching sections, best first. Having all words counts for more than repeating one. */
function rankSections(concepts) {
  const scored = concepts.map(scoreConcept);
  const totalRarity = scored.reduce((sum, each) => sum + each.rarity, 0);
  const matches = new Map();
  for (const { scores, rarity } of scored) {
    for (const [ref, score] of scores) {
      const { sum, coverage } = matches.get(ref) ?? { sum: 0, coverage: 0 };
      matches.set(ref, { sum: sum + rarity * score, coverage: coverage + rarity / totalRarity });
    }
  }
  return [...matches]
    .map(([ref, { sum, coverage }]) => {
      const section = sections[ref];
      return { ...section, score: sum * coverage * section.boost * relevance(section, concepts) };
    })
    .sort((a, b) => b.score - a.score);
}

/** Returns a section in the theme's format, with the part of its text that has the most matches. All text is HTML. */
function formatResult(section, terms) {
  const found = new Set();
  const mark = (word) => {
    if (!terms.has(stem(word))) return word;
    found.add(word);
    return `<mark>${word}</mark>`;
  };
  const words = section.text.split(/\s+/).map((each) => each.replace(WORD, mark));
  const countMatches = (start) => words.slice(start, start + EXCERPT_WORDS).filter((each) => each.includes("<")).length;
  let best = 0;
  for (let start = 0; start < words.length; start += EXCERPT_WORDS / 2) {
    if (countMatches(start) > countMatches(best)) best = start;
  }
  const end = best + EXCERPT_WORDS;
  return {
    location: section.location,
    title: stripTags(section.title).replace(WORD, mark),
    text: `<p>${best ? "… " : ""}${words.slice(best, end).join(" ")}${end < words.length ? " …" : ""}</p>`,
    score: section.score ?? 0,
    terms: Object.fromEntries([...found].map((word) => [word, true])),
  };
}

function search(query) {
  const concepts = parseQuery(query);
  const terms = new Set(concepts.flatMap((each) => [...each.keys()]));
  const byPage = new Map();
  for (const section of rankSections(concepts)) byPage.set(section.page, [...(byPage.get(section.page) ?? []), section]);
  const pageScore = ([first, second]) => first.score + SECOND_SECTION_WEIGHT * (second?.score ?? 0);
  return [...byPage.values()]
    .sort((a, b) => pageScore(b) - pageScore(a))
    .map((matches) => {
      const shown = matches.slice(0, MAX_SECTIONS_PER_PAGE);
      // The theme needs the top of the page in each group.
      if (!shown.some((each) => each.location === each.page)) shown.push(pages.get(shown[0].page));
      return shown.map((each) => formatResult(each, terms));
    });
}

onmessage = ({ data: { type, data } }) => {
  if (type === MESSAGE.SETUP) {
    setUp(data);
    postMessage({ type: MESSAGE.READY });
  } else if (type === MESSAGE.QUERY) {
    postMessage({ type: MESSAGE.RESULT, data: { items: search(data) } });
  }
};
