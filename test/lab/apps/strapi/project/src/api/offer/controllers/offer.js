module.exports = require("@strapi/strapi").factories.createCoreController("api::offer.offer");
